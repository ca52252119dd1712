package nodes

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestParseFamilies(t *testing.T) {
	for value, want := range map[string][]family{
		"":          {ipv4},
		"IPv4":      {ipv4},
		"IPv6":      {ipv6},
		"IPv4,IPv6": {ipv4, ipv6},
		"IPv6,IPv4": {ipv6, ipv4},
	} {
		if got, err := parseFamilies(value); err != nil || !slices.Equal(got, want) {
			t.Errorf("parseFamilies(%q) = %v, %v, want %v", value, got, err, want)
		}
	}
}

func TestParseInvalidFamilies(t *testing.T) {
	for name, value := range map[string]string{
		"unknown name":  "IPv5",
		"duplicate":     "IPv6,IPv6",
		"empty element": "IPv4,",
		"lower case":    "ipv6",
		"space":         "IPv4, IPv6",
	} {
		t.Run(name, func(t *testing.T) {
			_, err := parseFamilies(value)
			if err == nil {
				t.Fatalf("parseFamilies(%q) returned no error", value)
			}
			for _, want := range []string{familiesEnv, strconv.Quote(value), `"IPv6,IPv4"`} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("got error %q, want it to contain %s", err, want)
				}
			}
		})
	}
}
