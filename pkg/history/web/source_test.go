package web

import (
	"net/http"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
)

func TestSourceOnPages(t *testing.T) {
	change := makePopulatedChange(t, "llama", "text")
	change.TrainJob.Annotations = map[string]string{
		trainer.AnnotationRunCommand:  "train.py '<b>' --token abc",
		trainer.AnnotationGitCommit:   strings.Repeat("4a21", 10),
		trainer.AnnotationGitModified: "true",
		trainer.AnnotationSubmitter:   "alice",
		trainer.AnnotationWorkdir:     "results:gpt",
	}
	change.Summary = history.NewSummary(change.TrainJob)
	server := newTestServer(t, change, makePopulatedChange(t, "bert", "text"))

	const command = "train.py &#39;&lt;b&gt;&#39; --token (masked)"
	const commit = "4a214a214a21 with uncommitted changes"
	for path, texts := range map[string][]string{
		"/":                                {command, "alice"},
		"/jobs/llama-uid":                  {command, commit, "alice", "gpt on claim results"},
		"/diff?job=llama-uid&job=bert-uid": {command, commit},
	} {
		page := strings.NewReplacer("<wbr>", "", "<span>", "", "</span>", "").Replace(server.get(t, path, http.StatusOK))
		for _, want := range texts {
			if !strings.Contains(page, want) {
				t.Errorf("%s does not contain %q", path, want)
			}
		}
	}
}
