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
	// imageTagRegexp matches a text that starts with a colon and a tag, and versionTagRegexp one whose tag is a version.
	imageTagRegexp   = regexp.MustCompile(`^:\w[\w.-]*(@sha\d+:|[\s"'\\,;:)]|$)`)
	versionTagRegexp = regexp.MustCompile(`^:(latest|v\d{1,4}|v?\d{1,4}\.\d{1,4})\b`)
	// imagePositionRegexp matches the text before the last part of an image's name.
	imagePositionRegexp = regexp.MustCompile(`(\w/|(?i:image):?[ =]\\?["']?)$`)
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
	after = after[:min(len(after), maxLookaheadBytes)]
	if name != strings.ToLower(name) || !imageTagRegexp.MatchString(after) {
		return false
	}

	return versionTagRegexp.MatchString(after) || imagePositionRegexp.MatchString(before[max(len(before)-maxLookaheadBytes, 0):])
}
