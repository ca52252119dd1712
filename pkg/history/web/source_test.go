package web

import (
	"net/http"
	"strings"
	"testing"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func TestSourceOnPages(t *testing.T) {
	change := makePopulatedChange(t, "llama", "text")
	change.Job.Annotations = map[string]string{
		trainer.AnnotationRunCommand:  "train.py '<b>' --token abc",
		trainer.AnnotationGitCommit:   strings.Repeat("4a21", 10),
		trainer.AnnotationGitModified: "true",
	}
	server := newTestServer(t, change, makePopulatedChange(t, "bert", "text"))

	for _, path := range []string{"/jobs/llama-uid", "/diff?job=llama-uid&job=bert-uid"} {
		page := strings.ReplaceAll(server.get(t, path, http.StatusOK), "<wbr>", "")
		for _, want := range []string{"train.py &#39;&lt;b&gt;&#39; --token (masked)", "4a214a214a21 with uncommitted changes"} {
			if !strings.Contains(page, want) {
				t.Errorf("%s does not contain %q", path, want)
			}
		}
	}
}
