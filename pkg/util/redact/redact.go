package redact

import (
	"regexp"
	"slices"
	"strings"
)

// MaskedValue is the placeholder that replaces secret values.
const MaskedValue = "(masked)"

// dataKeyQualifiers are the words before "key" in the names that dataKeyRegexp matches. They
// decide for environment variables, code and data. Flags and Hydra overrides need none: see isOrdinaryOption.
var dataKeyQualifiers = []string{
	"answer", "audio", "batch", "caption", "chosen", "class", "column", "completion", "cond_stage", "content", "context",
	"conversation", "dataset", "dict", "eval", "feature", "field", "first_stage", "group", "id", "ignore", "image", "index",
	"input", "instruction", "json", "jsonl", "label", "loss", "mask", "message", "metadata", "metric", "monitor", "obs",
	"output", "partition", "prompt", "query", "question", "rejected", "response", "reward", "score", "sort", "source", "split",
	"src", "state", "target", "task", "text", "tgt", "train", "video",
}

// keyRolePattern matches what can follow "key" in the names that dataKeyRegexp matches.
const keyRolePattern = `[_.-](column|col|field|name|prefix)s?`

// loginPattern matches the end of a name such as dbpass, but not of bypass or forward_pass.
const loginPattern = `(admin|db|ftp|mongo|pg|proxy|redis|root|smtp|sql|ssh|user)[_.-]?(pass|pwd?)$`

// wandbLoginPattern matches what precedes the key in "wandb login". Only the flag --host has a value.
const wandbLoginPattern = `wandb login (?:--host[ =]\S+ |--[^h\s]\S* )*`

// wordPattern matches a word such as text, TEXT or questionText2, but rarely random letters of mixed case.
const wordPattern = `([A-Z]{1,10}|[A-Za-z][a-z]{0,19}([A-Z][a-z]{2,19}){0,2})\d{0,2}`

// literalPattern matches a number with an optional unit, or a constant.
const literalPattern = `([-+]?(\d{1,12}(\.\d*)?|\.\d+)([eE][-+]?\d+)?(%|[mnuµ]?s|[kKMB])?(/\w{1,6})?|(?i:-?inf|nan|true|false|none|null))`

// tokenPattern matches Hugging Face, GitHub, GitLab, OpenAI, Anthropic, Slack and W&B tokens, AWS access
// key IDs, and JWTs. After "sk-", it requires more than a name such as sk-bert-finetune-lr-0001 has.
const tokenPattern = `((hf|gh[pos])_[A-Za-z0-9]{30,}|(github_pat_|glpat-|xox[abp]-)[\w-]{20,}|` +
	`sk-([A-Za-z0-9]+-){0,2}[A-Za-z0-9]{32}[\w-]*|sk-(proj|svcacct|admin|ant)-[\w-]{64,}|` +
	`wandb_v1_([A-Za-z0-9]{20}\w*|\w{70,})|A[KS]IA[A-Z0-9]{16}|eyJ[\w-]+\.eyJ[\w.-]+)`

var (
	tokenRegexp      = regexp.MustCompile(`\b` + tokenPattern)
	wholeTokenRegexp = regexp.MustCompile(`^` + tokenPattern + `$`)
	// webhookRegexp matches a URL that is all it takes to post to Slack or Discord, and captures its secret part.
	webhookRegexp = regexp.MustCompile(`(?:hooks\.slack\.com/\w+/|discord(?:app)?\.com/api/(?:v\d+/)?webhooks/)([\w/-]+)`)

	// secretNameRegexp matches the names of settings that typically hold secrets. It does not match
	// common training settings such as TOKENIZERS_PARALLELISM and MAX_TOKENS.
	secretNameRegexp = regexp.MustCompile(`(?i)(token|secret|password|passwd|passphrase|credentials?|` +
		`(api|access|account|private|secret)_?key)([^a-z]|$)` +
		`|(^|[^a-z])(auth|authorization|cookie|pass|pwd|keys?|sig|signature)([^a-z]|$)|(^|[^a-z])(pat|pw)$|` + loginPattern)
	// secretNameHints has a substring of every match of secretNameRegexp, which is too slow to run
	// on each word of a log.
	secretNameHints = []string{"token", "secret", "pass", "credential", "key", "auth", "cookie", "pw", "pat", "sig"}
	// passwordNameRegexp matches the names of settings that are treated as secrets even if the
	// value is numeric.
	passwordNameRegexp = regexp.MustCompile(`(?i:password|passwd|passphrase|secret|pwd|` + loginPattern + `)|PASS$|PW$|-pass$|^pass$`)
	// credentialNameRegexp matches a name that ends with a kind of credential.
	credentialNameRegexp = regexp.MustCompile(`(?i)(pass(word|wd|phrase)?|pwd?|secret|token|(access|api|master|private|secret)[_-]?key)$`)
	// passcodeRegexp matches a flag with a number that is too long for a count or a weight, as in "--pw 90817264".
	passcodeRegexp = regexp.MustCompile(`(?i)^-.*(pass|pw) \d{6,}$`)
	// tokenizerNameRegexp matches the names of a tokenizer's special tokens.
	tokenizerNameRegexp = regexp.MustCompile(`(?i)(^|[^a-z])(bos|eos|pad|unk|sep|cls|mask)[_-]token`)
	// textTokenRegexp matches the end of a name in which a token is probably a piece of text: after a
	// word such as "stop", or before another word, as in --token_mixer.
	textTokenRegexp = regexp.MustCompile(`(?i)(^|[^a-z])(stop|start|end|placeholder|initializer|class|instance|image)[_-]token$` +
		`|token([_-][a-z]+)+$`)
	// specialTokenRegexp matches a value that starts with a token such as <|im_end|> or [MASK].
	specialTokenRegexp = regexp.MustCompile(`^(<[|/]?[A-Za-z][\w-]{0,23}\|?>|\[[A-Z_]{2,12}\])`)
	// dataKeyRegexp matches the end of the name of a setting that selects a field of a dataset or a
	// dictionary, such as --input_key. Any other kind of key is assumed to be a credential.
	dataKeyRegexp = regexp.MustCompile(`(?i)(^|[^a-z])(` + strings.Join(dataKeyQualifiers, "|") + `)s?[_.-]keys?(` + keyRolePattern + `)?$` +
		`|^-*key` + keyRolePattern + `$`)
	// textFileRegexp matches a value that starts with the path of a file such as a vocabulary.
	textFileRegexp = regexp.MustCompile(`^[\w./-]+\.(txt|json|vocab|model)([\s"']|$)`)
	// fieldNamesRegexp matches a value that starts with a list of short words, unlike a random credential.
	fieldNamesRegexp = regexp.MustCompile(`^` + wordPattern + `([_./,-]+(` + wordPattern + `|\d{1,3}))*,?([\s;&|)}\]"'\\]|$)`)
	// literalsRegexp matches a value that has only literals, and leadingLiteralRegexp captures one at the start of a text.
	literalsRegexp       = regexp.MustCompile(`^` + literalPattern + `([, ]+` + literalPattern + `)*$`)
	leadingLiteralRegexp = regexp.MustCompile(`^` + literalPattern + `([\s,;&|)}\]"'\\]|$)`)
	// expressionRegexp matches code that refers to a secret without containing it, such as
	// $HF_TOKEN or os.environ["HF_TOKEN"].
	expressionRegexp = regexp.MustCompile(`^(\$[({A-Z_]|[a-z_]+(\.\w+)+[(\[]|(tensor|array|getenv|getpass)\(|` +
		`(lambda|str)([\s,):]|$)|[{\[](["'\s\]}]|\d+[.,]|$))`)

	// separatorRegexp matches the text between a name and its value. The submatch identifies the syntax.
	separatorRegexp = regexp.MustCompile(`^(?:` +
		`(=)|` + // NAME=value
		`(\\?["']\]?[ \t]*=+[ \t]*|[ \t]+=+[ \t]*|:[ \t]*(?:str|Optional\[str\]|str \| None)[ \t]*=[ \t]*)|` + // Python and INI
		`(\\?["']?,?\s*\\?["']?value\\?["']?:[ \t]*|\\?["']?:[ \t]*)|` + // an EnvVar; JSON, YAML, Python dicts and headers
		`(["'],\s*)|` + // ["--name", "value"] and os.getenv("NAME", "value")
		`([ \t]+(?:\\\n[ \t]*)?))`) // --name value
	openingQuoteRegexp = regexp.MustCompile(`^[ \t]*[bfru]?("""|'''|\\?["'])`)
	authSchemeRegexp   = regexp.MustCompile(`^(?i:bearer|basic|token) +`)

	// secretPatterns lists the secrets that are detected by format rather than by name. Each regular
	// expression captures the secret first, and is evaluated only if the text contains one of the hints.
	secretPatterns = []struct {
		hints   []string
		pattern *regexp.Regexp
	}{
		// A password in a URL can contain unescaped / and @. Two to five digits before a slash are
		// a port, not a password.
		{
			hints:   []string{"://"},
			pattern: regexp.MustCompile(`://([^/\s"':\[]*:(\d*[^\d/\s"']|\d?/|\d{6})[^\s"']*|[^/\s"']+)@`),
		},
		{
			hints:   []string{"PRIVATE KEY"},
			pattern: regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----(.*?)(?:-----END |$)`),
		},
		{
			hints:   []string{"Bearer "},
			pattern: regexp.MustCompile(`Bearer ([\w.~+/=-]{16,})`),
		},
		{
			hints:   []string{"curl "},
			pattern: regexp.MustCompile(` (?:-u|--user)[ =]["']?[^\s:]+:([^\s"']+)`),
		},
		{
			hints:   []string{" login "},
			pattern: regexp.MustCompile(`(?:docker|podman) login (?:\S+ ){0,4}-p (\w\S*)`),
		},
		{
			hints:   []string{"wandb login "},
			pattern: regexp.MustCompile(wandbLoginPattern + `(\w\S*)`),
		},
		{
			hints:   []string{"wandb login "},
			pattern: regexp.MustCompile(wandbLoginPattern + `["'](\w[^\s"']*)`),
		},
		{
			hints:   []string{"hooks.slack.com/", "/webhooks/"},
			pattern: webhookRegexp,
		},
		{
			hints:   []string{"hf_", "ghp_", "gho_", "ghs_", "github_pat_", "glpat-", "sk-", "xox", "AKIA", "ASIA", "eyJ", "wandb_v1_"},
			pattern: tokenRegexp,
		},
	}

	// controlRegexp matches ANSI control sequences, control characters other than newline and tab, and
	// invisible formatting characters, such as Unicode bidirectional overrides.
	controlRegexp = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]|[^\P{Cc}\n\t]|\p{Cf}`)
)

// Submatch indexes of separatorRegexp.
const (
	shellAssignment = iota + 1
	codeAssignment
	mapEntry
	listElement
	flagArgument
)

// maxLookaheadBytes is the number of bytes that are examined to classify a separator or a value.
// It ensures that masking runs in linear time.
const maxLookaheadBytes = 64

// Sanitize prepares the output of a container for display. It removes control characters, and then
// masks secrets.
func Sanitize(text string) string { return MaskSecrets(StripControl(text)) }

// lineEndings keeps the updates of a progress bar apart when control characters are removed.
var lineEndings = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// SanitizeLog is like Sanitize, but first turns carriage returns into line breaks.
func SanitizeLog(text string) string { return Sanitize(lineEndings.Replace(text)) }

// StripControl removes ANSI control sequences, invisible formatting characters, and control
// characters other than newline and tab.
func StripControl(text string) string { return controlRegexp.ReplaceAllLiteralString(text, "") }

// IsSecret reports whether the value of a setting, such as an environment variable or a flag, is
// probably a secret. A number is a secret only if the name suggests a password, so metrics such as
// mean_token_accuracy are not secrets.
func IsSecret(name, value string) bool {
	if value == "" || !secretNameRegexp.MatchString(name) || tokenizerNameRegexp.MatchString(name) {
		return false
	}

	// Hydra's errors name a setting in this way.
	if name == "full_key" {
		return false
	}

	// The rest of the name can still make it a secret, as in SECRET_INPUT_KEY.
	if match := dataKeyRegexp.FindStringIndex(name); match != nil && fieldNamesRegexp.MatchString(value) {
		return secretNameRegexp.MatchString(name[:match[0]])
	}

	// A service generates its access tokens, so they are never words or file names.
	isWords := fieldNamesRegexp.MatchString(value) || textFileRegexp.MatchString(value)
	isText := isWords && textTokenRegexp.MatchString(name)
	if isText || specialTokenRegexp.MatchString(value) {
		return secretNameRegexp.MatchString(strings.ReplaceAll(strings.ToLower(name), "token", ""))
	}

	return !literalsRegexp.MatchString(value) || passwordNameRegexp.MatchString(name) || passcodeRegexp.MatchString(name+" "+value)
}

// ContainsToken reports whether text has a credential that its format identifies, whatever its name.
func ContainsToken(text string) bool {
	return tokenRegexp.MatchString(text) || webhookRegexp.MatchString(text)
}

// MaskLabel masks the value of a label if all of it has the format of a known token. Users select
// their TrainJobs by any other value.
func MaskLabel(value string) string {
	if wholeTokenRegexp.MatchString(value) {
		return MaskedValue
	}

	return value
}

// MaskSecrets replaces what FindSecrets finds in text with MaskedValue. It is idempotent.
func MaskSecrets(text string) string { return Mask(text, FindSecrets(text)) }

// FindSecrets returns the positions of the secrets in text, on a best-effort basis. It detects
// well-known credential formats, and values assigned to sensitive names in command lines, Python
// source, JSON, YAML, HTTP headers and URLs. It runs in linear time.
func FindSecrets(text string) []Span { return find(text, endOfPrintedWord) }

// FindInScript is like FindSecrets, for a text that a shell runs. An operator such as & ends a value there.
func FindInScript(script string) []Span {
	return find(script, func(_ string, end int, _ byte) int { return end })
}

// find returns the positions of the secrets in text. endOfWord continues a word at which a shell would stop.
func find(text string, endOfWord func(text string, end int, enclosing byte) int) []Span {
	spans := findFormats(text)
	text = blank(text, spans)

	var quotes quoteTracker
	covered := 0
	for i := 0; i < len(text); {
		length := strings.IndexFunc(text[i:], endsName)
		if length < 0 {
			break
		}

		before := text[:i]
		name := text[i : i+length]
		i += max(length, 1)
		if !isSecretName(name) || isImage(before, name, text[i:]) {
			continue
		}

		enclosing := quotes.openAt(text, i)
		isQuotedFlag := strings.HasSuffix(before, "'") && strings.HasPrefix(name, "--")
		value := findValue(name, text[i:], enclosing, isQuotedFlag)
		if value.Start >= value.End {
			continue
		}

		// In a URL and a connection string, an operator does separate the settings.
		span := Span{Start: i + value.Start, End: i + value.End}
		isSeparated := strings.LastIndexAny(before[max(len(before)-1, 0):], "?&;") >= 0
		if value.isBareWord && !isSeparated && span.End > covered {
			span.End = endOfWord(text, span.End, enclosing)
		}
		if value.inCommandLine && isOption(name, before) && isOrdinaryOption(name, text[span.Start:span.End]) {
			continue
		}

		// The continuation of the word can have the name of another secret, so the search includes it.
		spans = append(spans, span)
		covered = max(covered, span.End)
		i += value.End
	}

	return Merge(spans)
}

// findFormats returns the positions of the secrets that secretPatterns describes.
func findFormats(text string) []Span {
	var all []Span
	for _, secret := range secretPatterns {
		if !slices.ContainsFunc(secret.hints, func(hint string) bool { return strings.Contains(text, hint) }) {
			continue
		}

		var spans []Span
		for _, match := range secret.pattern.FindAllStringSubmatchIndex(text, -1) {
			if text[match[2]:match[3]] != MaskedValue {
				spans = append(spans, Span{Start: match[2], End: match[3]})
			}
		}
		text = blank(text, spans)
		all = Merge(all, spans)
	}

	return all
}

// endsName reports whether r cannot be part of a setting's name.
func endsName(r rune) bool {
	switch {
	case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
		return false
	default:
		return r != '_' && r != '-' && r != '.'
	}
}

func isSecretName(name string) bool {
	lower := strings.ToLower(name)
	hasHint := slices.ContainsFunc(secretNameHints, func(hint string) bool { return strings.Contains(lower, hint) })

	return hasHint && secretNameRegexp.MatchString(name)
}

// assignedValue is the value of a setting that has a secret's name.
type assignedValue struct {
	Span
	// inCommandLine is true for the syntax of an argument. isBareWord is true if it also has no quotes around it.
	inCommandLine bool
	isBareWord    bool
}

// findValue returns the position of a secret value in text, or an empty one if there is none.
// text is the input that follows the setting's name. enclosing is the quote that is open at the name,
// or zero. isQuotedFlag specifies that a quote precedes the name, as in '--password=a&b'.
func findValue(name, text string, enclosing byte, isQuotedFlag bool) assignedValue {
	start := 0
	peek := func() string { return text[start:min(start+maxLookaheadBytes, len(text))] }
	match := separatorRegexp.FindStringSubmatch(peek())
	if match == nil {
		return assignedValue{}
	}

	syntax := shellAssignment
	for match[syntax] == "" {
		syntax++
	}

	start = len(match[0])
	quote := ""
	if isQuotedFlag && syntax == shellAssignment {
		quote = "'"
		enclosing = 0 // It ends with the value's quote.
	} else if match := openingQuoteRegexp.FindStringSubmatch(peek()); match != nil {
		quote = match[1]
		start += len(match[0])
	}

	scheme := authSchemeRegexp.FindString(peek())
	start += len(scheme)
	if !isSecretAssignment(name, syntax, quote, peek()) {
		return assignedValue{}
	}

	isShell := syntax == shellAssignment || syntax == flagArgument
	if quote == "" {
		value := unquotedValue(name, syntax, text[start:], enclosing)
		if syntax == mapEntry && scheme == "" && isProse(value, text[start+len(value):]) {
			return assignedValue{}
		}

		return assignedValue{Span: Span{Start: start, End: start + trimValue(value)}, inCommandLine: isShell, isBareWord: isShell}
	}

	// A shell continues the word after the quote, as in --password='k7'"&"Vq9x. Python does not.
	end := start + quotedValueLength(text[start:], quote)
	if rest, isClosed := strings.CutPrefix(text[end:], quote); isClosed && isShell && isFlagOrEnvName(name) {
		if length := trimValue(rest[:shellWordLength(rest, enclosing)]); length > 0 {
			return assignedValue{Span: Span{Start: len(match[0]), End: end + len(quote) + length}}
		}
	}

	return assignedValue{Span: Span{Start: start, End: end}, inCommandLine: isShell || syntax == listElement}
}

// unquotedValue returns the start of text that is the value of a setting.
func unquotedValue(name string, syntax int, text string, enclosing byte) string {
	switch {
	case syntax == shellAssignment, syntax == flagArgument:
		return text[:shellWordLength(text, enclosing)]
	case syntax == mapEntry && strings.HasSuffix(strings.ToLower(name), "cookie"):
		return text[:indexDelimiter(text, "\r\n\"'")]
	}

	return text[:indexDelimiter(text, wordDelimiters)]
}

// trimValue returns the length of an unquoted value without the punctuation that follows it.
func trimValue(value string) int {
	// A token in the value may be masked already, as in user:(masked). That parenthesis is part of the value.
	length := len(strings.TrimRight(value, `,)}]\`))
	if i := strings.LastIndex(value, MaskedValue); i >= 0 {
		length = max(length, i+len(MaskedValue))
	}

	return length
}

func isFlagOrEnvName(name string) bool {
	return strings.HasPrefix(name, "--") || name == strings.ToUpper(name)
}

// isSecretAssignment reports whether a secret is assigned to name. syntax is a submatch index of
// separatorRegexp, quote is the value's opening quote, if any, and value is the text that follows
// it.
func isSecretAssignment(name string, syntax int, quote, value string) bool {
	if match := leadingLiteralRegexp.FindStringSubmatch(value); match != nil {
		value = match[1]
	}
	// The format of a token has shown where it ends, and another setting can follow it.
	isFound := strings.HasPrefix(value, MaskedValue) || strings.HasPrefix(value, blankedToken)
	if !IsSecret(name, value) || isFound || isExpression(quote, value) {
		return false
	}

	isFlag := strings.HasPrefix(name, "--")
	isNextFlag := strings.HasPrefix(value, "--")
	switch syntax {
	case flagArgument:
		return isFlag && !isNextFlag
	case listElement:
		return isFlagOrEnvName(name) && quote != "" && !isNextFlag
	case mapEntry:
		return name != "key" && name != "keys" // as in tolerations and selectors
	}

	return true
}

// isExpression reports whether a value refers to a secret instead of containing it, like
// os.environ["X"] or "$X".
func isExpression(quote, value string) bool {
	isShellExpansion := quote == `"` && strings.HasPrefix(value, "$")
	isEvaluated := quote == "" || isShellExpansion
	return isEvaluated && expressionRegexp.MatchString(value)
}

// shellQuoteInQuotes is how a command line has a single quote between single quotes.
const shellQuoteInQuotes = `'\''`

// quotedValueLength returns the index of the closing quote in text, or the length of text if it was
// truncated.
func quotedValueLength(text, quote string) int {
	for i := 0; i < len(text); i++ {
		switch {
		case strings.HasPrefix(text[i:], shellQuoteInQuotes):
			i += len(shellQuoteInQuotes) - 1
		case strings.HasPrefix(text[i:], quote):
			return i
		case text[i] == '\\':
			i++
		}
	}
	return len(text)
}

// isProse reports whether word, followed by rest, continues a message such as "failed to fetch
// token: connection refused".
func isProse(word, rest string) bool {
	return strings.HasPrefix(rest, " ") && len(word) < 16 && strings.Trim(word, proseCharacters) == ""
}

const proseCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ:,."
