package cmdutil

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestReadDocumentsEncodings(t *testing.T) {
	for name, format := range map[string]encoding.Encoding{
		"UTF-8":            unicode.UTF8,
		"UTF-8 with a BOM": unicode.UTF8BOM,
		"UTF-16LE":         unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":         unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		t.Run(name, func(t *testing.T) {
			text, err := format.NewEncoder().String("a: é\r\n---\r\nb: 2\r\n")
			if err != nil {
				t.Fatal(err)
			}

			file := filepath.Join(t.TempDir(), "job.yaml")
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}

			for _, source := range []string{file, "-"} {
				var got []string
				err := ReadDocuments(strings.NewReader(text), source, func(_ string, document []byte) error {
					got = append(got, string(document))
					return nil
				})
				if want := []string{"a: é\n", "b: 2\n"}; err != nil || !slices.Equal(got, want) {
					t.Errorf("%s: got %q and error %v, want %q", source, got, err, want)
				}
			}
		})
	}
}
