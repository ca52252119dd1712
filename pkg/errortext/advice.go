package errortext

import (
	"regexp"
	"strings"
)

var (
	// adviceRegexp matches a line that a tool prints after its error, such as "Try 'cp --help' for
	// more information".
	adviceRegexp = regexp.MustCompile(`(?i)^\s*(?:` +
		`(?:try|type|see|run|use) .*(?:--help|for (?:more|usage|help|details))|for (?:more|further) (?:information|details|help)|` +
		`hint:|note:|\[notice\]|set the environment variable )`)
	// advisedErrorRegexp matches an error of a tool such as pip or git, if only its advice follows:
	// a line that starts like an instruction, any indented lines, and the end of its sentence.
	advisedErrorRegexp = regexp.MustCompile(`(?m)^((?:ERROR|error|fatal): .*)\n+` +
		`(?:Please|Check|Consider|Use|To|×) .*` + `(?:\n(?:[ \t│╰].*)?)*` + `(?:\nand .*)?\z`)
	// mpiFooterRegexp matches the lines that Open MPI prints after a help message that applies to
	// several processes.
	mpiFooterRegexp = regexp.MustCompile(`^\d+ total process|sent help message|_base_help_aggregate`)
	// mpiRuleRegexp matches the horizontal rule before and after each of Open MPI's help messages.
	mpiRuleRegexp = regexp.MustCompile(`(?m)^-{60,}$`)
	// mpiSubjectRegexp matches the argument that a help message is about.
	mpiSubjectRegexp  = regexp.MustCompile(`(?m)^ *(?:Executable|Option): +(\S+)`)
	sentenceEndRegexp = regexp.MustCompile(`\.\s|:?\n\n`)
)

// trimAdvice removes the advice from the end of a log. It always keeps the first line.
func trimAdvice(log string) string {
	for {
		log = strings.TrimSpace(log)
		earlier, line, found := strings.CutLast(log, "\n")
		isAdvice := adviceRegexp.MatchString(line) || mpiFooterRegexp.MatchString(line)
		if !found || !isAdvice {
			return log
		}

		log = earlier
	}
}

// advisedError returns the error of a log that ends with a tool's error and its advice, or "".
func advisedError(log string) string {
	// The script has continued after the tool, and its next command has failed too.
	if MentionsError(LastLine(log)) {
		return ""
	}

	return LastLine(firstSubmatch(advisedErrorRegexp, log))
}

// mpiError returns the error of a log that ends with one of Open MPI's help messages, or "". The
// first sentence of such a message states the error, and the rest is advice.
func mpiError(log string) string {
	// From the end, the parts are alternately other output and help messages.
	parts := mpiRuleRegexp.Split(log, -1)
	if len(parts) < 3 || parts[len(parts)-1] != "" {
		return ""
	}
	help := parts[len(parts)-2]

	// mpirun knows only that its daemon did not start on a worker. ssh or the worker's shell has
	// printed the reason.
	if strings.Contains(help, "daemon") {
		var output string
		for i := len(parts) - 3; i >= 0 && output == ""; i -= 2 {
			output = strings.TrimSpace(parts[i])
		}
		if line := LastLine(output); MentionsError(line) {
			return line
		}
	}

	sentence := strings.Join(strings.Fields(sentenceEndRegexp.Split(help, 2)[0]), " ")
	if !MentionsError(sentence) {
		return "" // Programs also print their results between rules.
	}
	if subject := firstSubmatch(mpiSubjectRegexp, help); subject != "" {
		sentence += ": " + subject
	}

	return LastLine(sentence)
}
