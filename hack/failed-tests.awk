# Reads the output of hack/test.sh or make e2e, and prints each failed test with the command that reruns it.
# Set the variable make to that command, without SUITE and RUN.

function command(test,    line) {
  line = "      " make (suite == "" ? "" : " SUITE=" suite)
  return test == "" ? line : line " RUN='^" test "$'"
}

function forget() {
  count = 0
  split("", subtests)
  split("", numSubtests)
  timedOut = 0
}

# add records a failed test. go test reports it before its subtests, of which the summary names the first five.
function add(name,    test) {
  test = name
  sub(/\/.*/, "", test)
  if (!(test in numSubtests)) {
    tests[++count] = test
    numSubtests[test] = 0
  }
  if (name != test && ++numSubtests[test] <= 5) subtests[test] = subtests[test] "\n    " name
}

/^== [a-z]+ tests \(started/ { suite = $2; forget() }
/^ok  \t/ { forget() }
# Output without a newline can precede the result.
match($0, /--- FAIL: [^ ]+/) { add(substr($0, RSTART + 10, RLENGTH - 10)) }

# After a timeout, go test lists the tests that were running instead.
/^panic: test timed out/ { timedOut = 1 }
timedOut && /^\t\t(Test|Fuzz)[^ ]* \(/ { add($1) }

/^FAIL\t/ {
  package = $2
  sub("^github.com/trainjob/controller/", "", package)
  if (count == 0) {
    summary = summary "  " package ", outside of a test: see above\n" command("") "\n"
  }
  for (i = 1; i <= count; i++) {
    test = tests[i]
    more = numSubtests[test] > 5 ? "\n    and " (numSubtests[test] - 5) " more" : ""
    summary = summary "  " package "." test (timedOut ? " (timed out)" : "") subtests[test] more "\n" command(test) "\n"
  }
  forget()
}

END { if (summary != "") printf "Failed tests, and the commands that rerun them:\n%s", summary }
