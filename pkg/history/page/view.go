package page

import (
	"bytes"
	"embed"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/history"
)

//go:embed templates
var templateFiles embed.FS

// view is what every page is made of.
type view struct {
	Title string
	Data  any
}

// templates by the name of their file, each with the frame around it.
var templates = func() map[string]*template.Template {
	frame := template.Must(template.New("frame.html").Funcs(functions).ParseFS(templateFiles, "templates/frame.html"))
	all := map[string]*template.Template{}
	for _, name := range []string{"list.html", "job.html", "diff.html", "error.html"} {
		all[name] = template.Must(template.Must(frame.Clone()).ParseFS(templateFiles, "templates/"+name))
	}
	return all
}()

var functions = template.FuncMap{
	"lower": strings.ToLower,
	"ended": func(end history.End) string {
		switch end {
		case history.EndTTL:
			return "Deleted after its time to live"
		case history.EndDeleted:
			return "Deleted by somebody"
		case history.EndUnseen:
			return "Gone while nobody watched: this is what was last seen"
		}
		return "In the cluster"
	},
	"stamp":   stamp,
	"moment":  func(t metav1.Time) template.HTML { return stamp(t.Time) },
	"since":   func(s history.Summary) string { return between(s.Started, s.Finished) },
	"between": between,
	"job":     func(s history.Summary) string { return "/jobs/" + url.PathEscape(string(s.UID)) },
	"reverse": func(all []history.Transition) []history.Transition {
		all = slices.Clone(all)
		slices.Reverse(all)
		return all
	},
}

// stamp is a time for people, which the page's script turns into their own time zone.
func stamp(t time.Time) template.HTML {
	if t.IsZero() {
		return "-"
	}
	t = t.UTC()
	return template.HTML(`<time datetime="` + t.Format(time.RFC3339) + `">` + t.Format("2006-01-02 15:04:05") + " UTC</time>")
}

// show writes a page, all of it or an error.
func (s *Server) show(w http.ResponseWriter, code int, name string, v *view) {
	var b bytes.Buffer
	if err := templates[name].ExecuteTemplate(&b, "frame.html", v); err != nil {
		http.Error(w, "The page cannot be written: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write(b.Bytes()) // who has gone away does not read it
}
