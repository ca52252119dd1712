package restore

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	jobYAML = "apiVersion: trainer.kubeflow.org/v1alpha1\nkind: TrainJob\nmetadata: {name: a, namespace: ns}\n" +
		"spec: {runtimeRef: {name: torch}}\nstatus: {state: Running}\n"
	snapshotYAML = `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a-runtime-snapshot", "namespace": "ns"}, "data": {"runtime": "x"}}`
)

func indentDocument(document string) string {
	return "- " + strings.ReplaceAll(strings.TrimSpace(document), "\n", "\n  ") + "\n"
}

func TestBackupAdd(t *testing.T) {
	cases := map[string]struct {
		documents []string
		want      []string // name, state and snapshot data of each TrainJob
		wantErr   string
	}{
		"separate documents in any order": {documents: []string{snapshotYAML, jobYAML}, want: []string{"ns/a Running x"}},
		"List": {
			documents: []string{"apiVersion: v1\nkind: List\nitems:\n" + indentDocument(jobYAML) + indentDocument(snapshotYAML)},
			want:      []string{"ns/a Running x"},
		},
		"identical duplicates": {documents: []string{jobYAML, jobYAML, snapshotYAML, snapshotYAML}, want: []string{"ns/a Running x"}},
		"no snapshot":          {documents: []string{jobYAML}, want: []string{"ns/a Running"}},
		"conflicting duplicates": {
			documents: []string{jobYAML, strings.ReplaceAll(jobYAML, "Running", "Failed")},
			wantErr:   "ns/a conflicts with the copy in file 0",
		},
		"other objects are ignored": {documents: []string{
			"apiVersion: v1\nkind: Secret\nmetadata: {name: s}", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: other}", "", "# nothing",
		}},
		"unknown fields are ignored": {
			documents: []string{strings.ReplaceAll(jobYAML, "spec: {", "spec: {novel: 1, ")},
			want:      []string{"ns/a Running"},
		},
		"invalid YAML":     {documents: []string{"a: [", jobYAML}, wantErr: "yaml"},
		"wrong field type": {documents: []string{strings.ReplaceAll(jobYAML, "{state: Running}", "[]")}, wantErr: "ns/a"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			backup := Backup{}
			var errs []string
			for i, document := range c.documents {
				if err := backup.Add("file "+string(rune('0'+i)), []byte(document)); err != nil {
					errs = append(errs, err.Error())
				}
			}
			if got := strings.Join(errs, "; "); !strings.Contains(got, c.wantErr) || (got == "") != (c.wantErr == "") {
				t.Errorf("got errors %q, want %q", got, c.wantErr)
			}
			if c.wantErr != "" {
				return
			}
			var got []string
			for _, saved := range backup.Jobs("") {
				line := saved.Job.Namespace + "/" + saved.Job.Name + " " + string(saved.Job.Status.State)
				if saved.Snapshot != nil {
					line += " " + saved.Snapshot.Data["runtime"]
				}
				got = append(got, line)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("unexpected TrainJobs (-want +got):\n%s", diff)
			}
			if other := backup.Jobs("other"); len(other) > 0 {
				t.Errorf("got TrainJobs %v in another namespace, want none", other)
			}
		})
	}
}
