package redact

import (
	"regexp"
	"strings"
)

// servicePattern matches the names of services that issue keys and tokens.
const servicePattern = `(anthropic|aws|azure|clearml|comet|discord|gcp|gcs|gemini|gh|git|github|gitlab|google|hf|hub|huggingface|` +
	`jupyter|kaggle|minio|mlflow|modelscope|neptune|ngc|openai|s3|slack|swanlab|telegram|vault|wandb)`

// assignmentsPattern matches the start of a command, up to the last of its leading variables, as in "export a=1 b=2".
const assignmentsPattern = `([\n;&|]|\b(export|env|local))([ \t]*\w+=\S*)*`

var (
	// keyOrTokenRegexp matches the two words that training code also uses for its data.
	keyOrTokenRegexp = regexp.MustCompile(`(?i)keys?|token`)
	// credentialOptionRegexp matches a name in which those words mean a credential: alone, after a purpose, or with a service.
	credentialOptionRegexp = regexp.MustCompile(`(?i)(^|\.)-*(key|token)$` +
		`|(access|account|admin|api|auth|bearer|client|encryption|licen[sc]e|master|private|signing|ssh)[_.-]?(key|token)` +
		`|(^|[^a-z])` + servicePattern + `([^a-z]|token|$)`)

	// readablePartRegexp matches a part of a name or a path, such as teacher, rewardFn, gsm8k, 1000 or 7B.
	readablePartRegexp = regexp.MustCompile(`^(([A-Z]{1,10}|[A-Za-z][a-z]{0,14}([A-Z][a-z]{1,14})?)(\d{1,5}[a-z]?)?|\d{1,6}[A-Za-z]?)$`)
	// consonantsRegexp matches what random letters have, and words do not.
	consonantsRegexp = regexp.MustCompile(`(?i)[bcdfghjklmnpqrstvwxz]{6}`)
	// readableSyntax turns the start of a URL and of a variable into separators.
	readableSyntax = strings.NewReplacer("://", "/", "${", "{")
	letterRegexp   = regexp.MustCompile(`[A-Za-z]{2}`)

	// variablePositionRegexp matches the text before an environment variable in a command line, or
	// before a name in code or in a URL.
	variablePositionRegexp = regexp.MustCompile(`([^ +']|(` + assignmentsPattern + `|[(,]|\b[A-Z][A-Z\d_]*=\S*|-e)[ \t]*'?|^[ \t]*'?)$`)
)

// isOrdinaryOption reports whether a flag or a Hydra override only sounds like a credential, as in
// --checkpoint_key teacher. Services generate their keys and tokens, so those are never words.
func isOrdinaryOption(name, value string) bool {
	isCredential := credentialOptionRegexp.MatchString(name) || secretNameRegexp.MatchString(keyOrTokenRegexp.ReplaceAllString(name, ""))

	return !isCredential && isReadable(value)
}

// isReadable reports whether a value consists of words, or is a path or a list of them. It can
// refer to variables of a script.
func isReadable(value string) bool {
	isSeparator := func(r rune) bool { return strings.ContainsRune("_-./,~[]{}", r) }
	for part := range strings.FieldsFuncSeq(readableSyntax.Replace(strings.TrimPrefix(value, "$")), isSeparator) {
		if !readablePartRegexp.MatchString(part) || consonantsRegexp.MatchString(part) {
			return false
		}
	}

	return letterRegexp.MatchString(value)
}

// isOption reports whether the name in NAME=VALUE is a flag or a Hydra override, and not an environment
// variable. before is the command line that precedes it.
func isOption(name, before string) bool {
	if strings.HasPrefix(name, "-") {
		return true
	}
	if name == strings.ToUpper(name) {
		return false
	}

	// A line that continues the previous one does not start a command.
	before = strings.ReplaceAll(before[max(len(before)-maxLookaheadBytes, 0):], "\\\n", " ")

	return strings.Contains(name, ".") || !variablePositionRegexp.MatchString(before)
}
