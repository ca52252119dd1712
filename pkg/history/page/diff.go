package page

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/pmezard/go-difflib/difflib"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/access"
)

// mostLines of a text are compared: the time it takes grows with their square at worst.
const mostLines = 3000

// Difference is how two jobs differ.
type Difference struct {
	Jobs  [2]history.Summary `json:"jobs"`
	Facts []Fact             `json:"facts"`
	Texts []Text             `json:"texts"`
}

// Fact is something that can be said of both jobs in a few words.
type Fact struct {
	Name   string    `json:"name"`
	Values [2]string `json:"values"`
}

// Same says that there is no difference.
func (f Fact) Same() bool { return f.Values[0] == f.Values[1] }

// Text is a long text of which only what differs is shown, with three lines around it.
type Text struct {
	Name  string `json:"name"`
	Lines []Line `json:"lines,omitempty"`
	// Cut says that the texts are longer than what was compared.
	Cut bool `json:"cut,omitempty"`
}

// Line begins with -, + or a space, as diff writes them, or @ between two places.
type Line struct {
	Sign string `json:"sign"`
	Text string `json:"text"`
}

func (s *Server) diffPage(w http.ResponseWriter, r *http.Request, user *access.User) error {
	difference, err := s.difference(r, user)
	if err == nil {
		s.show(w, http.StatusOK, "diff.html", &view{Title: difference.Jobs[0].Name + " and " + difference.Jobs[1].Name, Data: difference})
	}
	return err
}

// difference of the two jobs that a request names.
func (s *Server) difference(r *http.Request, user *access.User) (*Difference, error) {
	uids := r.URL.Query()["job"]
	if len(uids) != 2 {
		return nil, badRequest("%d jobs are chosen: choose two to compare", len(uids))
	}
	var lives [2]*history.Life
	for i, uid := range uids {
		var err error
		if lives[i], err = s.life(r.Context(), user, types.UID(uid)); err != nil {
			return nil, err
		}
	}
	// The older one first: what is added, has come later.
	if lives[1].Created.Before(lives[0].Created) {
		lives[0], lives[1] = lives[1], lives[0]
	}
	return compare(lives)
}

func compare(lives [2]*history.Life) (*Difference, error) {
	d := &Difference{Jobs: [2]history.Summary{lives[0].Summary, lives[1].Summary}}
	for _, fact := range []struct {
		name string
		of   func(*history.Life) string
	}{
		{"State", func(l *history.Life) string { return string(l.State) }},
		{"Reason", func(l *history.Life) string { return l.Reason }},
		{"Runtime", func(l *history.Life) string { return l.Summary.Runtime }},
		{"Nodes", func(l *history.Life) string { return fmt.Sprint(l.Nodes) }},
		{"Restarts", func(l *history.Life) string { return fmt.Sprint(l.Restarts) }},
		{"Waited", func(l *history.Life) string { return between(l.Created, l.Started) }},
		{"Ran", func(l *history.Life) string { return between(l.Started, l.Finished) }},
	} {
		d.Facts = append(d.Facts, Fact{fact.name, [2]string{fact.of(lives[0]), fact.of(lives[1])}})
	}
	for _, text := range []struct {
		name string
		of   func(*history.Life) (string, error)
	}{
		{"TrainJob", specOf},
		{"Runtime", func(l *history.Life) (string, error) { return l.Snapshot, nil }},
		{"What was built", func(l *history.Life) (string, error) {
			yaml, err := built(l)
			if err != nil {
				yaml = "# " + err.Error() // a text like another
			}
			return yaml, nil
		}},
	} {
		var texts [2]string
		for i, life := range lives {
			var err error
			if texts[i], err = text.of(life); err != nil {
				return nil, err
			}
		}
		d.Texts = append(d.Texts, compareTexts(text.name, texts))
	}
	return d, nil
}

func between(from, to time.Time) string {
	if from.IsZero() || to.IsZero() {
		return "-"
	}
	return to.Sub(from).Round(time.Second).String()
}

func compareTexts(name string, texts [2]string) Text {
	t := Text{Name: name}
	if texts[0] == texts[1] {
		return t
	}
	var lines [2][]string
	for i, text := range texts {
		lines[i] = strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		if len(lines[i]) > mostLines {
			lines[i], t.Cut = lines[i][:mostLines], true
		}
	}
	add := func(sign string, all []string) {
		for _, text := range all {
			t.Lines = append(t.Lines, Line{sign, text})
		}
	}
	for i, group := range difflib.NewMatcher(lines[0], lines[1]).GetGroupedOpCodes(3) {
		if i > 0 {
			add("@", []string{""})
		}
		for _, code := range group {
			if code.Tag == 'e' {
				add(" ", lines[0][code.I1:code.I2])
				continue
			}
			add("-", lines[0][code.I1:code.I2])
			add("+", lines[1][code.J1:code.J2])
		}
	}
	return t
}
