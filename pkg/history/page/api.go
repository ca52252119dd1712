package page

import (
	"net/http"

	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history/access"
)

func (s *Server) listJSON(w http.ResponseWriter, r *http.Request, user *access.User) error {
	query, err := s.query(r, user, s.visible(r.Context(), user))
	if err != nil {
		return err
	}
	page, err := s.Archive.List(r.Context(), *query)
	if err == nil {
		writeJSON(w, http.StatusOK, page)
	}
	return err
}

func (s *Server) jobJSON(w http.ResponseWriter, r *http.Request, user *access.User) error {
	life, err := s.life(r.Context(), user, types.UID(r.PathValue("uid")))
	if err == nil {
		writeJSON(w, http.StatusOK, life)
	}
	return err
}

func (s *Server) latestJSON(w http.ResponseWriter, r *http.Request, user *access.User) error {
	latest, err := s.latest(r, user)
	if err != nil {
		return err
	}
	life, err := s.Archive.Life(r.Context(), latest.UID)
	if err == nil {
		writeJSON(w, http.StatusOK, life)
	}
	return err
}

func (s *Server) diffJSON(w http.ResponseWriter, r *http.Request, user *access.User) error {
	difference, err := s.difference(r, user)
	if err == nil {
		writeJSON(w, http.StatusOK, difference)
	}
	return err
}

// Filters are the values that a list can be filtered by.
type Filters struct {
	Namespaces []string `json:"namespaces"`
	Runtimes   []string `json:"runtimes"`
}

func (s *Server) filtersJSON(w http.ResponseWriter, r *http.Request, user *access.User) error {
	filters, err := s.filters(r.Context(), s.visible(r.Context(), user))
	if err == nil {
		writeJSON(w, http.StatusOK, filters)
	}
	return err
}

func (s *Server) describe(w http.ResponseWriter, _ *http.Request, _ *access.User) error {
	text, err := files.ReadFile("openapi.json")
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(text)
	return nil
}
