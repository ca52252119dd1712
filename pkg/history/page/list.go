package page

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/access"
)

var states = []trainer.TrainJobState{
	trainer.TrainJobPending, trainer.TrainJobSuspended, trainer.TrainJobRunning, trainer.TrainJobComplete, trainer.TrainJobFailed,
}

// listView is what the list shows besides the jobs: the filters as they are set.
type listView struct {
	history.Page
	Filters
	States   []trainer.TrainJobState
	Asked    url.Values
	Filtered bool
	// Older is where the next page is, and First the first; empty if there is none.
	Older, First string
}

func (s *Server) listPage(w http.ResponseWriter, r *http.Request, user *access.User) error {
	visible := s.visible(r.Context(), user)
	query, err := s.query(r, user, visible)
	if err != nil {
		return err
	}
	page, err := s.Archive.List(r.Context(), *query)
	if err != nil {
		return err
	}
	filters, err := s.filters(r.Context(), visible)
	if err != nil {
		return err
	}
	asked := r.URL.Query()
	cursor := asked.Get("cursor")
	asked.Del("cursor")
	v := listView{Page: page, Filters: *filters, States: states, Asked: asked}
	for name := range asked {
		v.Filtered = v.Filtered || asked.Get(name) != ""
	}
	if cursor != "" {
		v.First = "/?" + asked.Encode()
	}
	if page.Next != "" {
		older := url.Values{"cursor": {page.Next}}
		for name, values := range asked {
			older[name] = values
		}
		v.Older = "/?" + older.Encode()
	}
	s.show(w, http.StatusOK, "list.html", &view{Title: "TrainJobs", Data: v})
	return nil
}

// namespaces are those of the archive, and those of them that a user may see: nil if all.
type namespaces struct{ all, allowed []string }

// visible finds a user's namespaces when they are first needed, once for a request.
func (s *Server) visible(ctx context.Context, user *access.User) func() (namespaces, error) {
	return sync.OnceValues(func() (namespaces, error) {
		all, err := s.Archive.Namespaces(ctx)
		if err != nil {
			return namespaces{}, err
		}
		allowed, err := s.Guard.Among(ctx, user, all)
		return namespaces{all, allowed}, err
	})
}

// query reads what jobs a request asks for, and narrows it to what its user may see.
func (s *Server) query(r *http.Request, user *access.User, visible func() (namespaces, error)) (*history.Query, error) {
	asked := r.URL.Query()
	q := &history.Query{
		State: trainer.TrainJobState(asked.Get("state")), Runtime: asked.Get("runtime"), Text: asked.Get("text"), Cursor: asked.Get("cursor"),
	}
	var err error
	if q.After, err = moment(asked, "after", 0); err != nil {
		return nil, err
	}
	if q.Before, err = moment(asked, "before", 24*time.Hour); err != nil {
		return nil, err
	}
	if limit := asked.Get("limit"); limit != "" {
		if q.Limit, err = strconv.Atoi(limit); err != nil || q.Limit < 1 {
			return nil, badRequest("limit=%s: must be a number of at least 1", limit)
		}
	}
	if namespace := asked.Get("namespace"); namespace != "" {
		may, err := s.Guard.May(r.Context(), user, namespace)
		q.Namespaces = []string{}
		if may {
			q.Namespaces = []string{namespace}
		}
		return q, err
	}
	found, err := visible()
	q.Namespaces = found.allowed
	return q, err
}

// moment reads a day, or a time to the second. The end of a day is its whole length after it.
func moment(asked url.Values, name string, day time.Duration) (time.Time, error) {
	text := asked.Get(name)
	if text == "" {
		return time.Time{}, nil
	}
	if t, err := time.Parse(time.DateOnly, text); err == nil {
		return t.Add(day), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return t, badRequest("%s=%s: must be a day such as 2026-03-01, or a time such as 2026-03-01T12:00:00Z", name, text)
	}
	return t, nil
}

// filters are the values that a user may know of.
func (s *Server) filters(ctx context.Context, visible func() (namespaces, error)) (*Filters, error) {
	found, err := visible()
	if err != nil {
		return nil, err
	}
	f := &Filters{Namespaces: found.allowed, Runtimes: []string{}}
	if found.allowed != nil {
		// Runtimes of other namespaces have names, too: theirs are not revealed.
		return f, nil
	}
	f.Namespaces = append([]string{}, found.all...)
	runtimes, err := s.Archive.Runtimes(ctx)
	f.Runtimes = append(f.Runtimes, runtimes...)
	return f, err
}
