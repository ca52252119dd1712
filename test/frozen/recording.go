package frozen

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// The files of a recording. Each is compressed with gzip, and has the additional suffix .gz.
const (
	ObjectsFile         = "objects.json"
	SQLiteFile          = "sqlite.db"
	SQLiteRecordsFile   = "sqlite-records.json"
	PostgresFile        = "postgres.sql"
	PostgresRecordsFile = "postgres-records.json"
	WorkdirFile         = "workdir.tar"
)

// Recording is the name of a directory in testdata, which has the data that one commit has stored.
type Recording string

// Dir returns the path of the recording.
func (r Recording) Dir() string { return filepath.Join(testdata(), string(r)) }

func testdata() string {
	_, file, _, _ := runtime.Caller(0)
	return filepath.Join(filepath.Dir(file), "testdata")
}

// ForEachRecording runs a subtest for each recording. It fails if there is none.
func ForEachRecording(t *testing.T, test func(*testing.T, Recording)) {
	t.Helper()

	for _, recording := range ListRecordings(t) {
		t.Run(string(recording), func(t *testing.T) { test(t, recording) })
	}
}

// ListRecordings returns all recordings. It fails the test if there is none.
func ListRecordings(t *testing.T) []Recording {
	t.Helper()

	entries, err := os.ReadDir(testdata())
	if err != nil {
		t.Fatal(err)
	}

	var recordings []Recording
	for _, entry := range entries {
		if entry.IsDir() {
			recordings = append(recordings, Recording(entry.Name()))
		}
	}
	if len(recordings) == 0 {
		t.Fatalf("%s has no recording", testdata())
	}

	return recordings
}

// Read returns the uncompressed content of a file.
func (r Recording) Read(t *testing.T, name string) []byte {
	t.Helper()

	file, err := os.Open(filepath.Join(r.Dir(), name+".gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	reader, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(reader)
	if err != nil {
		t.Fatal(err)
	}

	return data
}

// Objects returns the recorded namespace, the objects in it, and their volume.
func (r Recording) Objects(t *testing.T) []unstructured.Unstructured {
	t.Helper()

	var list unstructured.UnstructuredList
	if err := json.Unmarshal(r.Read(t, ObjectsFile), &list); err != nil {
		t.Fatal(err)
	}

	return list.Items
}

// Object returns one of the Objects. It fails the test if there is none.
func (r Recording) Object(t *testing.T, kind, name string) *unstructured.Unstructured {
	t.Helper()

	for _, object := range r.Objects(t) {
		if object.GetKind() == kind && object.GetName() == name {
			return &object
		}
	}
	t.Fatalf("recording %s has no %s %s", r, kind, name)

	return nil
}
