package errortext

import (
	"strings"
	"testing"

	"github.com/trainjob/controller/pkg/util/textutil"
)

func TestShorten(t *testing.T) {
	for name, tc := range map[string]struct{ message, want string }{
		"quoted URL":     {`Get "https://a/b?verify=x%3D&c=1": i/o timeout`, `Get "https://a/b": i/o timeout`},
		"escaped quotes": {`err="Get \"https://a/b?verify=x\": EOF"`, `err="Get \"https://a/b\": EOF"`},
		"plain URLs":     {"tried (http://a?v=1), then 'abfss://b/c?v=2': 403", "tried (http://a), then 'abfss://b/c': 403"},
		"question":       {"is https://a/b down? Retrying", "is https://a/b down? Retrying"},
		"password":       {"mount -o user=a,password=x\nOutput: Permission denied\n", "mount -o user=a,password=(masked) Output: Permission denied"},
		"cookie":         {"GET /\nCookie: a=x; b=y\nOutput: NoSuchBucket", "GET / Cookie: (masked) Output: NoSuchBucket"},
		"terminal codes": {"\x1b[31mfailed\x1b[0m\r\nno route", "failed no route"},
		"query that is longer than the result": {
			"Get https://a/b?verify=" + strings.Repeat("x", 3000) + ": EOF", "Get https://a/b: EOF",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := Shorten(tc.message); got != tc.want {
				t.Errorf("Shorten() = %q, want %q", got, tc.want)
			}
			if again := Shorten(tc.want); again != tc.want {
				t.Errorf("Shorten() of its own result = %q, want %q", again, tc.want)
			}
		})
	}
}

func TestShortenHugeMessage(t *testing.T) {
	got := Shorten("mount failed: " + strings.Repeat("password=x ", 100_000) + "Permission denied")

	hasBothEnds := strings.HasPrefix(got, "mount failed: ") && strings.HasSuffix(got, " Permission denied")
	if !hasBothEnds || len(got) > textutil.MaxMessageBytes || strings.Contains(got, "=x") {
		t.Errorf("Shorten() = %q, want the masked start and end within %d bytes", got, textutil.MaxMessageBytes)
	}
}
