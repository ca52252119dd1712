package main

import (
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const sampleResults = `{
 "measurements": [
  {"scenario": "burst", "n": 100, "subject": "limit", "metric": "rate", "unit": "1/s", "value": 0.8},
  {"scenario": "burst", "n": 1000, "subject": "limit", "metric": "rate", "unit": "1/s", "value": 8},
  {"scenario": "burst", "n": 100, "subject": "ours", "metric": "rate", "unit": "1/s", "value": 0.9},
  {"scenario": "burst", "n": 1000, "subject": "ours", "metric": "rate", "unit": "1/s", "value": 9},
  {"scenario": "scale", "n": 1000, "subject": "ours", "metric": "resident memory", "unit": "MB", "value": 40},
  {"scenario": "scale", "n": 10000, "subject": "ours", "metric": "resident memory", "unit": "MB", "value": 180}
 ],
 "series": [
  {"scenario": "burst", "n": 100, "subject": "ours", "metric": "create to JobSet", "x": [0.1, 0.2], "y": [0, 1]}
 ]
}`

func TestRun(t *testing.T) {
	dir := t.TempDir()
	page := filepath.Join(dir, "page.md")
	writeFile(t, filepath.Join(dir, "result.json"), sampleResults)
	const table = `| Measurement | This controller | No controller |
| --- | --- | --- |
| Burst of 1000 TrainJobs: JobSets created | 9/s | 8/s |
| 10000 existing TrainJobs: resident memory | 180 MB |  |`
	writeFile(t, page, "before\n"+beginMarker+"\n| old |\n"+endMarker+"\nafter\n")
	images := filepath.Join(dir, "images")
	for range 2 { // The second run must replace the output of the first.
		if err := run(filepath.Join(dir, "result.json"), images, page); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if want := "before\n" + beginMarker + "\n\n" + table + "\n\n" + endMarker + "\nafter\n"; string(got) != want {
			t.Errorf("got page %q, want %q", got, want)
		}
	}
	for name, words := range map[string][]string{
		"bench-latency.svg": {"This controller, 100 TrainJobs", "seconds"},
		"bench-memory.svg":  {"This controller: resident", "number of TrainJobs"},
	} {
		data, err := os.ReadFile(filepath.Join(images, name))
		if err != nil {
			t.Fatal(err)
		}
		checkWellFormed(t, name, string(data))
		for _, word := range words {
			if !strings.Contains(string(data), word) {
				t.Errorf("%s does not contain %q", name, word)
			}
		}
		if !strings.Contains(string(data), "<path") && !strings.Contains(string(data), "<polyline") {
			t.Errorf("expected %s to contain a path or polyline element", name)
		}
	}
}

func TestRunWithoutData(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "result.json"), `{}`)
	writeFile(t, filepath.Join(dir, "page.md"), beginMarker+endMarker)
	writeFile(t, filepath.Join(dir, "bench-memory.svg"), "previous chart")
	if err := run(filepath.Join(dir, "result.json"), dir, filepath.Join(dir, "page.md")); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "bench-memory.svg")); err != nil || string(got) != "previous chart" {
		t.Errorf("got chart %q and error %v, want the existing chart to be unchanged", got, err)
	}
}

func TestReplaceTableMissingMarkers(t *testing.T) {
	for _, page := range []string{"", beginMarker, endMarker, endMarker + beginMarker} {
		if _, err := replaceTable(page, "table"); err == nil || !strings.Contains(err.Error(), beginMarker) {
			t.Errorf("page %q: got error %v, want it to mention the missing markers", page, err)
		}
	}
}

func checkWellFormed(t *testing.T, name, svg string) {
	t.Helper()
	decoder := xml.NewDecoder(strings.NewReader(svg))
	for {
		_, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatalf("failed to parse %s as XML: %v", name, err)
		}
	}
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}
