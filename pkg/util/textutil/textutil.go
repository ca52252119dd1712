package textutil

import "strings"

// Truncate truncates a message to at most limit bytes, including a trailing "...".
func Truncate(text string, limit int) string { return truncate(text, limit, "...") }

// TruncateValue truncates a quoted value to at most limit bytes, including a trailing ellipsis.
func TruncateValue(text string, limit int) string { return truncate(text, limit, "…") }

func truncate(text string, limit int, suffix string) string {
	if len(text) <= limit {
		return text
	}

	return strings.ToValidUTF8(text[:max(limit-len(suffix), 0)], "") + suffix
}

// TruncateRunes truncates text to at most limit characters, including a trailing ellipsis.
func TruncateRunes(text string, limit int) string {
	if runes := []rune(text); len(runes) > limit {
		return string(runes[:limit-1]) + "…"
	}
	return text
}

// FirstLine returns the first line of text, truncated to 300 bytes.
func FirstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return Truncate(line, 300)
}

// Capitalize converts the first letter of an ASCII sentence to uppercase.
func Capitalize(text string) string {
	if text == "" || text[0] < 'a' || text[0] > 'z' {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

// JoinSentences joins two sentences, either of which may be empty.
func JoinSentences(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return strings.TrimSuffix(first, ".") + ". " + second
}

// TruncateMiddle omits the middle of a message of more than 800 bytes. It keeps the end, because
// validation errors quote the rejected value before the reason.
func TruncateMiddle(message string) string {
	const (
		head = 200
		tail = 600
	)

	if len(message) <= head+tail {
		return message
	}
	return strings.ToValidUTF8(message[:head], "") + " [...] " + strings.ToValidUTF8(message[len(message)-tail:], "")
}
