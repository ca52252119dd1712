package redact

import (
	"strings"
	"testing"
)

func TestMaskImage(t *testing.T) {
	for image, want := range map[string]string{
		"token-classification:1.4.0":                     "token-classification:1.4.0",
		"registry:5000/auth:a1b2c3@sha256:0a1b":          "registry:5000/auth:a1b2c3@sha256:0a1b",
		"me:p@ss/w@registry/secret:v2@sha256:0a1b":       "(masked)@registry/secret:v2@sha256:0a1b",
		"https://me:hunter2@registry.example.com/key:v2": "https://(masked)@registry.example.com/key:v2",
		"train --password hunter2":                       "train --password (masked)",
	} {
		for _, input := range []string{image, want} {
			if got := MaskImage(input); got != want {
				t.Errorf("MaskImage(%q) = %q, want %q", input, got, want)
			}
		}
	}
}

func TestImagesInText(t *testing.T) {
	for _, text := range []string{
		`Back-off pulling image "token-classification:nightly"`,
		`failed to resolve reference "docker.io/library/signature-verification:a1b2c3": not found`,
		"BASE=token-classification:1.4.0",
	} {
		expectMasked(t, text, text)
	}

	expectMasked(t, "token:a1b2c3 password:1234 https://token:v2@host", "token:(masked) password:(masked) https://(masked)@host")
}

func TestCredentialsThatResembleImages(t *testing.T) {
	for template, secret := range map[string]string{
		"token:§":                           "v1.0a8f7d9e8f7a6d5c4b3a",
		"-H x-api-key:§":                    "1.2.Vq9xT2mLp4Zr8",
		"read secret/data/db/password:§ ok": "hunter2",
		"GET https://example.com/token:§":   "Vq9xT2mLp4Zr8",
	} {
		expectMasked(t, strings.ReplaceAll(template, "§", secret), strings.ReplaceAll(template, "§", MaskedValue))
	}

	for _, text := range []string{"acme/token:1.4.0", `image "acme/secret:a1b2c3"`, "BASE=token-classification:2.4.0-cuda12.1-cudnn9-runtime"} {
		expectMasked(t, text, text)
	}
}
