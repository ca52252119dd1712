package redact

import "regexp"

// referenceNameRegexp matches the name of a variable that specifies where a credential is, or whose it is.
var referenceNameRegexp = regexp.MustCompile(`(?i)_(name|path|file|dir|user(name)?|host|domain|pull_secrets?)$`)

// IsCredentialVariable reports whether the value of an environment variable is a secret wherever else it
// appears. It is stricter than IsSecret, because a shell or a CI job has many variables such as
// SECRET_NAME and SONAR_PROJECT_KEY, whose values are also ordinary arguments.
func IsCredentialVariable(name, value string) bool {
	if !IsSecret(name, value) || referenceNameRegexp.MatchString(name) {
		return false
	}

	return credentialNameRegexp.MatchString(name) || !isReadable(value)
}
