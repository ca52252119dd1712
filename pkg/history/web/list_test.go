package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/trainjob/controller/pkg/history"
)

// expectTexts checks that an HTML page contains each of the texts after unescaping.
func expectTexts(t *testing.T, page string, texts ...string) {
	t.Helper()
	page = html.UnescapeString(strings.ReplaceAll(page, "<wbr>", ""))
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("the page does not contain %q:\n%s", text, page)
		}
	}
}

func TestInvalidFilterKeepsForm(t *testing.T) {
	s := newTestServer(t, makePopulatedChange(t, "llama", "x"))
	page := s.get(t, "/?labelSelector=owner:ana&text=llama&namespace=gone&after=2026-03-01T00:00:00-10:00", http.StatusBadRequest)
	expectTexts(t, page, `Invalid labelSelector "owner:ana": use a selector such as owner=ana`,
		`value="owner:ana"`, `value="llama"`, "<option selected>gone</option>", `value="2026-03-01"`, "Clear filters")
	if strings.Contains(page, "regex") {
		t.Errorf("the page quotes a regular expression:\n%s", page)
	}
}

func TestPreviousPage(t *testing.T) {
	var jobs []history.Change
	for i := range 5 {
		jobs = append(jobs, makePopulatedChange(t, fmt.Sprintf("tune-%d", i), "x"))
	}
	s := newTestServer(t, jobs...)
	follow := func(page, rel string) string {
		t.Helper()
		link := regexp.MustCompile(`rel="` + rel + `" href="([^"]+)"`).FindStringSubmatch(page)
		if link == nil {
			t.Fatalf("the page has no %s link:\n%s", rel, page)
		}
		return s.get(t, html.UnescapeString(link[1]), http.StatusOK)
	}
	names := regexp.MustCompile(`>tune-\d<`)

	second := follow(s.get(t, "/?limit=2", http.StatusOK), "next")
	again := follow(follow(second, "next"), "prev")
	if got, want := names.FindAllString(again, -1), names.FindAllString(second, -1); len(got) != 2 || !slices.Equal(got, want) {
		t.Errorf("got %q on the page before the third, want %q", got, want)
	}
	if first := follow(again, "prev"); strings.Contains(first, `rel="prev"`) {
		t.Errorf("the first page links to a previous page:\n%s", first)
	}
	expectTexts(t, s.get(t, "/?cursor=0.0", http.StatusOK), "This page has no TrainJobs", "First page")
}

func TestListWithoutPermissions(t *testing.T) {
	handler, err := (&Server{
		Store:        newTestServer(t, makePopulatedChange(t, "a", "x")).store,
		Authorizer:   headerAuthorizer{},
		Clock:        clock.RealClock{},
		NamespaceUID: func(string) types.UID { return "1" },
	}).Handler()
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"/": "in any namespace", "/?namespace=default": "in namespace <b>default</b>"} {
		request := httptest.NewRequest(http.MethodGet, path, nil)
		request.Header.Set("User", "unauthorized")
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, request)
		expectTexts(t, response.Body.String(), "signed in as <b>unauthorized</b>", "permission to get TrainJobs "+want)
	}
}

func TestUnknownPath(t *testing.T) {
	s := newTestServer(t)
	for _, path := range []string{"/nowhere", "/jobs/", "/jobs/a/b", "/static/", "/static/missing.js", "/openapi.json", "/<img src=x>"} {
		page := s.get(t, path, http.StatusNotFound)
		expectTexts(t, page, "<h1>Not Found</h1>", path, "Back to all TrainJobs")
		if countMarkup(t, page)["img"] > 0 {
			t.Errorf("%s: the path became markup", path)
		}
	}
	if got, want := s.get(t, "/api/v2/jobs", http.StatusNotFound), `{"error":"The path \"/api/v2/jobs\" does not exist."}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	expectTexts(t, s.get(t, "/static/page.js", http.StatusOK), "use strict")
}

func TestStateFilterIgnoresCase(t *testing.T) {
	s := newTestServer(t, makePopulatedChange(t, "llama", "x"))
	expectTexts(t, s.get(t, "/?state=failed", http.StatusOK), "/jobs/llama-uid", `href="/?state=Failed" aria-current="true"`)
}

func TestFormOmitsAnInvalidHiddenParameter(t *testing.T) {
	s := newTestServer(t)
	for _, name := range []string{"state", "sort", "order", "limit"} {
		if page := s.get(t, "/?"+name+"=wrong", http.StatusBadRequest); strings.Contains(page, `value="wrong"`) {
			t.Errorf("the form submits the invalid %s again", name)
		}
	}
}
