package redact

import (
	"regexp"
	"strings"
)

var (
	// imageDigestRegexp matches the digest that can end the name of an image.
	imageDigestRegexp = regexp.MustCompile(`@sha\d+:[0-9a-f]+$`)
	// imageUserRegexp captures the credentials that a user has put before the registry.
	imageUserRegexp = regexp.MustCompile(`^(?:[a-z-]+://)?(.+)@`)
	// imageTagRegexp captures the tag in a text that starts with a colon.
	imageTagRegexp = regexp.MustCompile(`^:(\w[\w.-]*)(@sha\d+:|[\s"'\\,;:)]|$)`)
	// versionTagRegexp matches a tag such as 2.4.0-cuda12.1, but not a token that starts with its version, as in v1.0a8f7d9e.
	versionTagRegexp = regexp.MustCompile(`^(latest|v\d{1,4}|v?\d{1,4}(\.\d{1,4})+)(-[a-z\d]{1,12}(\.\d{1,4})*)*\.?$`)
	// imagePositionRegexp matches the text that announces an image, up to the last part of its name.
	imagePositionRegexp = regexp.MustCompile(`(?i:image):?[ =]\\?["']?([\w.:/-]+/)?$`)
	// repositoryRegexp matches the text before the last part of a path.
	repositoryRegexp = regexp.MustCompile(`\w/$`)
)

// MaskImage masks the name of a container image. It is a name, so only a password in it is a secret.
func MaskImage(image string) string {
	if strings.ContainsAny(image, " \t\n=") { // Nothing has validated the image of a template.
		return MaskSecrets(image)
	}

	match := imageUserRegexp.FindStringSubmatchIndex(imageDigestRegexp.ReplaceAllString(image, ""))
	if match == nil {
		return image
	}

	return Mask(image, []Span{{Start: match[2], End: match[3]}})
}

// isImage reports whether a name between two texts is that of an image, as in token-classification:1.4.0.
func isImage(before, name, after string) bool {
	tag := imageTagRegexp.FindStringSubmatch(after[:min(len(after), maxLookaheadBytes)])
	if name != strings.ToLower(name) || tag == nil {
		return false
	}

	before = before[max(len(before)-maxLookaheadBytes, 0):]
	if versionTagRegexp.MatchString(tag[1]) || imagePositionRegexp.MatchString(before) {
		return true
	}

	// A path can also lead to a credential, as in secret/db/password:VALUE.
	return repositoryRegexp.MatchString(before) && !credentialNameRegexp.MatchString(name)
}
