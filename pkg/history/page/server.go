package page

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/access"
)

// Guard says who asks, and what he may see.
type Guard interface {
	// Identify answers access.ErrUnknown if nobody knows.
	Identify(r *http.Request) (*access.User, error)
	May(ctx context.Context, user *access.User, namespace string) (bool, error)
	MayAudit(ctx context.Context, user *access.User) (bool, error)
	Among(ctx context.Context, user *access.User, namespaces []string) ([]string, error)
}

// Archive is what is shown. Nothing is written to it here but who has deleted a job.
type Archive interface {
	history.Reader
	Write(ctx context.Context, changes []history.Change) error
}

// Server shows an archive.
type Server struct {
	Archive Archive
	Guard   Guard
	Clock   clock.PassiveClock
}

// requestTimeout is how long an answer may take.
const requestTimeout = 30 * time.Second

//go:embed static openapi.json
var files embed.FS

// answer handles a request of a user, or says what is wrong.
type answer func(w http.ResponseWriter, r *http.Request, user *access.User) error

// routes are all that is served to users.
func (s *Server) routes() map[string]answer {
	return map[string]answer{
		"GET /{$}":        s.listPage,
		"GET /jobs/{uid}": s.jobPage,
		"GET /namespaces/{namespace}/jobs/{name}": s.latestPage,
		"GET /diff":              s.diffPage,
		"GET /api/v1/jobs":       s.listJSON,
		"GET /api/v1/jobs/{uid}": s.jobJSON,
		"GET /api/v1/namespaces/{namespace}/jobs/{name}": s.latestJSON,
		"GET /api/v1/diff":         s.diffJSON,
		"GET /api/v1/filters":      s.filtersJSON,
		"GET /api/v1/openapi.json": s.describe,
		"POST /audit":              s.audit,
	}
}

// Handler serves the pages and the API.
func (s *Server) Handler() (http.Handler, error) {
	mux := http.NewServeMux()
	for pattern, answer := range s.routes() {
		mux.HandleFunc(pattern, s.guarded(answer))
	}
	static, err := fs.Sub(files, "static")
	if err != nil {
		return nil, err
	}
	mux.Handle("GET /static/", http.StripPrefix("/static/", http.FileServerFS(static)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		secure(w.Header())
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		mux.ServeHTTP(w, r.WithContext(ctx))
	}), nil
}

// secure has the browser run, load and send nothing but what this server serves.
func secure(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "private, no-cache") // ask again each time: rights end
}

// wrong is a request that cannot be answered, in the words that its sender is shown.
type wrong struct {
	code    int
	message string
}

func (e *wrong) Error() string { return e.message }

func badRequest(format string, args ...any) error {
	return &wrong{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

func (s *Server) guarded(answer answer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		user, err := s.Guard.Identify(r)
		if err == nil {
			err = answer(w, r, user)
		}
		if err != nil {
			s.refuse(w, r, err)
		}
	}
}

// refuse says what is wrong: to programs as JSON, to people as a page.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	var refusal *wrong
	switch {
	case errors.As(err, &refusal):
	case errors.Is(err, access.ErrUnknown):
		w.Header().Set("WWW-Authenticate", `Bearer realm="trainjob-history"`)
		refusal = &wrong{http.StatusUnauthorized, err.Error()}
	case errors.Is(err, history.ErrNotFound):
		refusal = &wrong{http.StatusNotFound, "There is no such job in the archive, or it is in a namespace whose TrainJobs you may not get."}
	case errors.Is(err, history.ErrCursor):
		refusal = &wrong{http.StatusBadRequest, err.Error()}
	case r.Context().Err() != nil:
		refusal = &wrong{http.StatusServiceUnavailable, "That took too long. Ask for less, or try again."}
	default:
		klog.FromContext(r.Context()).Error(err, "Cannot answer", "path", r.URL.Path)
		refusal = &wrong{http.StatusInternalServerError, "The archive cannot answer at the moment; its log says why."}
	}
	if strings.HasPrefix(r.URL.Path, "/api/") || r.Method == http.MethodPost {
		writeJSON(w, refusal.code, map[string]string{"error": refusal.message})
		return
	}
	s.show(w, refusal.code, "error.html", &view{Title: http.StatusText(refusal.code), Data: refusal.message})
}

func writeJSON(w http.ResponseWriter, code int, v any) {
	text, err := json.Marshal(v)
	if err != nil {
		http.Error(w, `{"error":"the answer cannot be written as JSON"}`, http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(append(text, '\n')) // who has gone away does not read it
}

// life reads all of a job, if the user may see it. Whether there is one that he may not see, he
// is not revealed.
func (s *Server) life(ctx context.Context, user *access.User, uid types.UID) (*history.Life, error) {
	summary, err := s.Archive.Summary(ctx, uid)
	if err != nil {
		return nil, err
	}
	if err := s.allowed(ctx, user, summary.Namespace); err != nil {
		return nil, err
	}
	return s.Archive.Life(ctx, uid)
}

func (s *Server) allowed(ctx context.Context, user *access.User, namespace string) error {
	may, err := s.Guard.May(ctx, user, namespace)
	if err == nil && !may {
		return history.ErrNotFound
	}
	return err
}

func (s *Server) latest(r *http.Request, user *access.User) (history.Summary, error) {
	namespace := r.PathValue("namespace")
	if err := s.allowed(r.Context(), user, namespace); err != nil {
		return history.Summary{}, err
	}
	return s.Archive.Latest(r.Context(), namespace, r.PathValue("name"))
}
