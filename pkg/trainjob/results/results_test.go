package results

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

func at(second int) metav1.Time { return metav1.Unix(int64(1000+second), 0) }

var now = at(1000).Time

// format returns, for example, "loss=0.1@50% f1=1!", where ! marks a result.
func format(metrics []trainer.Metric) string {
	var words []string
	for _, metric := range metrics {
		word := metric.Name + "=" + metric.Value
		if metric.ProgressPercentage != nil {
			word += fmt.Sprintf("@%d%%", *metric.ProgressPercentage)
		}
		if IsResult(metric) {
			word += "!"
		}
		words = append(words, word)
	}

	return strings.Join(words, " ")
}

// report returns a report with metrics such as "loss=1". A negative percentage is omitted.
func report(second int, percentage int32, metrics ...string) *trainer.TrainerStatus {
	status := &trainer.TrainerStatus{LastUpdatedTime: at(second)}
	if percentage >= 0 {
		status.ProgressPercentage = &percentage
	}
	for _, text := range metrics {
		name, value, _ := strings.Cut(text, "=")
		status.Metrics = append(status.Metrics, trainer.Metric{Name: name, Value: value})
	}

	return status
}

func TestNumber(t *testing.T) {
	for text, want := range map[string]string{
		" 1e-3\n":                              "0.001",
		"tensor(0.1000)":                       "0.1",
		"tensor(0.1000, device='cuda:0')":      "0.1",
		"tensor([2.], grad_fn=<MseBackward0>)": "2",
		"tensor(-1.5e-05, dtype=torch.half)":   "-1.5e-05",
		"tensor(nan)":                          "NaN",
		"-nan":                                 "NaN",
		"1e999":                                "+Inf",
		"tensor([0.1, 0.2])":                   "none",
		"":                                     "none",
	} {
		got := "none"
		if value, isNumber := Number(text); isNumber {
			got = fmt.Sprint(value)
		}
		if got != want {
			t.Errorf("Number(%q) = %s, want %s", text, got, want)
		}
	}
}

func TestParse(t *testing.T) {
	const start = header + "\n"
	for name, tc := range map[string]struct{ message, want, wantWarning string }{
		"numbers as written":   {message: start + "{\n \"loss\": 1e-05,\n \"epoch\": 7\n}\n", want: "loss=1e-05 epoch=7"},
		"after the hook":       {message: "trainjob-hook/v1 {}\nError" + start + `{"a":1}`, want: "a=1"},
		"non-finite numbers":   {message: start + `{"NaN":NaN,"b":-Infinity,"c":"NaN"}`, want: "NaN=NaN b=-Infinity c=NaN"},
		"a byte order mark":    {message: start + "\ufeff" + `{"a":1}`, want: "a=1"},
		"other values":         {message: start + `{"a":"x","b":[1],"c":1,"c":2,"":3}`, want: "c=1", wantWarning: `omits ["c" ""]`},
		"a name and a list":    {message: start + `{"loss":1,"model":"gpt","steps":[1,2]}`, want: "loss=1"},
		"nested numbers":       {message: start + `{"loss":1,"eval":{"f1":1}}`, want: "loss=1", wantWarning: `omits ["eval"]`},
		"no number":            {message: start + `{"loss":"low"}`, wantWarning: `omits ["loss"]`},
		"two results":          {message: start + `{"a":1,"b":1}` + start + `{"a":2}`, want: "a=2"},
		"cut off in a number":  {message: start + `{"a":1,"b":1.5`, want: "a=1", wantWarning: "only 1 valid metrics"},
		"cut off after a pair": {message: start + `{"a":1,`, want: "a=1", wantWarning: "only 1 valid metrics"},
		"not an object":        {message: start + `[1]`, wantWarning: "only 0 valid metrics"},
		"a warning":            {message: header + " no\x1b[2J file\n{}", wantWarning: " file"},
	} {
		t.Run(name, func(t *testing.T) {
			got := Parse(tc.message)
			if format(got.Metrics) != tc.want {
				t.Errorf("got metrics %q, want %q", format(got.Metrics), tc.want)
			}
			if !strings.Contains(got.Warning, tc.wantWarning) || (got.Warning == "") != (tc.wantWarning == "") || strings.Contains(got.Warning, "\x1b") {
				t.Errorf("got warning %q, want %q", got.Warning, tc.wantWarning)
			}
		})
	}

	if got := Parse(`{"loss": 1}`); got != nil {
		t.Errorf("got %+v for a message without the header", got)
	}
}

func TestDocumentedMessage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/results.md")
	if err != nil {
		t.Fatal(err)
	}
	recipe := regexp.MustCompile("```sh\n(.*)\n").FindSubmatch(page)[1]

	const write = `echo '{"loss": 0.1}' > metrics.json`
	for name, tc := range map[string]struct {
		script string
		code   int
		want   string
	}{
		"pod 0":                        {script: write, want: "loss=0.1"},
		"a failure":                    {script: write, code: 1},
		"a pod with its own directory": {script: "true"},
	} {
		train := fmt.Sprintf(`torchrun() { %s; return %d; }; : > message; `, tc.script, tc.code)
		cmd := exec.CommandContext(t.Context(), "sh", "-c", train+strings.ReplaceAll(string(recipe), "/dev/termination-log", "message"))
		cmd.Dir = t.TempDir()
		runErr := cmd.Run()

		message, err := os.ReadFile(filepath.Join(cmd.Dir, "message"))
		got := string(message)
		if result := Parse(got); result != nil {
			got = format(result.Metrics) + result.Warning
		}
		if err != nil || got != tc.want || cmd.ProcessState.ExitCode() != tc.code {
			t.Errorf("%s: got %q and errors %v and %v, want %q and exit code %d", name, got, runErr, err, tc.want, tc.code)
		}
	}
}

func TestAddReport(t *testing.T) {
	type reports = []*trainer.TrainerStatus
	for name, tc := range map[string]struct {
		reports reports
		want    string
	}{
		"final metrics in the same second": {reports{report(1, 100, "loss=0.9"), report(1, -1, "loss=0.1")}, "100% loss=0.1@100%"},
		"only a percentage at the end":     {reports{report(1, 89, "loss=1"), report(2, 100)}, "100% loss=1@89%"},
		"alternating metrics":              {reports{report(1, 1, "a=1"), report(2, 2, "b=2"), report(3, 3, "a=3")}, "3% a=3@3% b=2@2%"},
		"a late report":                    {reports{report(5, 50, "a=5"), report(4, 40, "a=4", "b=4")}, "50% a=5@50% b=4@40%"},
		"a late report in the same second": {reports{report(5, 100, "a=5"), report(5, 99, "a=4")}, "100% a=5@100%"},
		"a stored time in the future":      {reports{report(9999, 1, "a=1"), report(2, 2, "a=2")}, "2% a=2@2%"},
		"no percentage with a value":       {reports{report(1, 40), report(2, -1, "a=1"), report(3, 100)}, "100% a=1@40%"},
	} {
		t.Run(name, func(t *testing.T) {
			// The first report is stored as Kubeflow Trainer does. The others are written one by one, or while pending.
			separately := tc.reports[0]
			var pending *trainer.TrainerStatus
			for _, r := range tc.reports[1:] {
				separately = AddReport(separately, r, now)
				pending = AddReport(pending, r, now)
			}
			together := AddReport(tc.reports[0], pending, now)

			for i, status := range (reports{separately, together, AddReport(together, pending, now)}) {
				if got := fmt.Sprintf("%d%% %s", *status.ProgressPercentage, format(status.Metrics)); got != tc.want {
					t.Errorf("variant %d: got %q, want %q", i, got, tc.want)
				}
			}
		})
	}
}

func TestWithResult(t *testing.T) {
	expect := func(status *trainer.TrainerStatus, want string) {
		t.Helper()
		if got := format(status.Metrics); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	reported := AddReport(nil, report(1, 89, "loss=1", "lr=2"), now)
	result := Parse(header + "\n" + `{"loss": NaN, "f1": 3}`)
	status := WithResult(reported, result, 1, at(2))
	expect(status, "loss=NaN! lr=2@89% f1=3!")
	expect(reported, "loss=1@89% lr=2@89%")
	expect(AddReport(status, report(3, 100, "loss=4", "lr=5"), now), "loss=NaN! lr=5@100% f1=3!")
	expect(WithResult(status, nil, 0, at(4)), "lr=2@89%")

	if again := WithResult(status, result, 1, at(9)); again.Metrics[0] != status.Metrics[0] {
		t.Errorf("recording the result again has changed %+v to %+v", status.Metrics[0], again.Metrics[0])
	}
	if got := WithResult(nil, &Result{Warning: "ignored"}, 1, at(2)); got != nil {
		t.Errorf("got status %+v for a result without metrics", got)
	}
}

func TestTooManyNames(t *testing.T) {
	status := WithResult(nil, Parse(header+"\n"+`{"result": 1}`), 1, at(0))
	for i := range 100 {
		status = AddReport(status, report(i+1, -1, "loss=1", fmt.Sprintf("m%d=1", i)), now.Add(time.Hour))
	}

	if got := format(status.Metrics); len(status.Metrics) != MaxMetrics || !strings.HasPrefix(got, "result=1! loss=1 m38=1 ") {
		t.Errorf("got %d metrics %q, want the result and the most recent ones", len(status.Metrics), got)
	}
}
