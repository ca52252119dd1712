package app

import "strings"

// listValue is a flag that holds a list. The list flags of pflag read one line of CSV, so they would
// drop all lines but the first, and keep the space after a comma.
type listValue []string

// Set appends the entries in value, which are separated by commas or newlines. It ignores empty
// entries, and white space around an entry.
func (l *listValue) Set(value string) error {
	for entry := range strings.FieldsFuncSeq(value, func(r rune) bool { return r == ',' || r == '\n' }) {
		if entry = strings.TrimSpace(entry); entry != "" {
			*l = append(*l, entry)
		}
	}
	return nil
}

func (l *listValue) String() string { return strings.Join(*l, ",") }

func (*listValue) Type() string { return "strings" }
