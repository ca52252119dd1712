package redact

import (
	"regexp"
	"strings"
)

// wordDelimiters end an unquoted value.
const wordDelimiters = " \t\r\n;&|\"'"

// indexDelimiter returns the index of the first delimiter in text, or its length. It skips what a
// backslash hides from a shell, as in a\&b.
func indexDelimiter(text, delimiters string) int {
	for i := range len(text) {
		isEscaped := i > 0 && text[i-1] == '\\' && strings.IndexByte(" ;&|", text[i]) >= 0
		if !isEscaped && strings.IndexByte(delimiters, text[i]) >= 0 {
			return i
		}
	}

	return len(text)
}

// shellWordLength returns the length of the first word of a command line, which can have quoted parts,
// as in k7'&'Vq9x. enclosing is the quote around the whole command line, or zero.
func shellWordLength(text string, enclosing byte) (length int) {
	for {
		length += indexDelimiter(text[length:], wordDelimiters)
		if length == len(text) || !isQuote(text[length]) || text[length] == enclosing {
			return length
		}

		quote := text[length : length+1]
		if enclosing == 0 && strings.HasSuffix(text[:length], `\`) {
			length++ // The quote is an ordinary character.
			continue
		}

		// A quote that the line does not close belongs to the text around the command.
		rest := text[length+1:]
		end := strings.IndexAny(rest, quote+"\n")
		if end < 0 || rest[end] == '\n' {
			return length
		}

		// An apostrophe can hide that the quote is a closing one. The name of the next secret must remain readable.
		part := rest[:end+1+indexDelimiter(rest[end+1:], wordDelimiters)]
		hasSetting := strings.ContainsAny(part, "=:") || strings.Contains(part, "--")
		if hasSetting && isSecretName(part) {
			return length
		}

		length += end + 2
	}
}

// continuationRegexp matches the operators or the quote in the middle of a printed word, and the next character.
var continuationRegexp = regexp.MustCompile(`^([;&|]+[^\s;&|"']|["'][A-Za-z0-9])`)

// endOfPrintedWord returns where a word ends that a shell would end at the given index. A program prints
// its arguments without quotes, as argparse does in "unrecognized arguments: --db-password=k7&Vq9x".
func endOfPrintedWord(text string, end int, enclosing byte) int {
	for {
		match := continuationRegexp.FindString(text[end:min(end+maxLookaheadBytes, len(text))])
		if match == "" {
			return end
		}

		end += len(match)
		end += trimValue(text[end : end+shellWordLength(text[end:], enclosing)])
	}
}

func isQuote(c byte) bool { return c == '"' || c == '\'' }

// quoteTracker follows the quotes in the lines of a text.
type quoteTracker struct {
	position int
	open     byte
}

// openAt returns the quote that is open before an index of text, or zero. The index must not decrease.
func (q *quoteTracker) openAt(text string, index int) byte {
	for ; q.position < index; q.position++ {
		switch c := text[q.position]; {
		case c == '\\' && q.open != '\'':
			q.position++
		case c == '\n', c == q.open:
			q.open = 0
		case q.open == 0 && isQuote(c):
			q.open = c
		}
	}

	return q.open
}
