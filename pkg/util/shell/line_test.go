package shell

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"
)

func readScript(script string) Line { return Read([]string{"bash", "-c", script}) }

func TestReadCalls(t *testing.T) {
	// Parentheses mark an auxiliary call.
	for script, want := range map[string]string{
		"# torchrun a.py\npython 'a b' \"c\"d # e":  "[python a b cd]",
		"cd src&&A=1 exec env B=2 python a.py >log": "[cd src] [python a.py]",
		"time python \\\n a.py 2>&1 | tee log":      "[python a.py] ([tee log])",
		"main() { python a.py; }; main":             "[python a.py] ([main])",
		"if a; then b; fi; command -v c":            "[a] [b] [command -v c]",
		"a $(b | c) $(NAME) $$HOME ${B:-$C}/d":      "[a $(...) $(NAME) $HOME ${B:-...}/d] ([b]) ([c]) ([NAME])",
		"cat <<EOF\npython a.py\nEOF":               "[cat]",
		"fi\n# comment\npython \\\n a.py":           "[fi] [python a.py]",
		"A=1":                                       "",
	} {
		var got []string
		for _, call := range readScript(script).Calls[1:] { // The first is the shell.
			got = append(got, fmt.Sprintf(map[bool]string{false: "%v", true: "(%v)"}[call.IsAuxiliary], call.Args))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("Got %s for %q, want %s", got, script, want)
		}
	}
}

func TestReadFirst(t *testing.T) {
	for script, want := range map[string]string{
		"# comment\nenv ./a 'b' | c && d": "env ./a b",
		"PATH=. a.sh":                     "",
		"f() { ./a; }; cd src; f":         "",
		"A=$(./a); ./b":                   "",
		"./a 'unclosed":                   "",
	} {
		if got := strings.Join(readScript(script).First, " "); got != want {
			t.Errorf("Got %q for %q, want %q", got, script, want)
		}
	}
}

func TestReadWords(t *testing.T) {
	for script, want := range map[string]bool{
		"true # torchrun":               false,
		"echo starting torchrun >&2":    false,
		"printf '%s\\n' torchrun":       false,
		"echo torchrun >run":            true,
		"echo torchrun | sh":            true,
		`echo "$(torchrun)"`:            true,
		"A=torchrun":                    true,
		"${A:-torchrun}":                true,
		"sh <<'EOF'\ntorchrun\nEOF":     true,
		"for a in torchrun; do b; done": true,
	} {
		words := readScript(script).Words
		if got := slices.ContainsFunc(words, func(word string) bool { return strings.Contains(word, "torchrun") }); got != want {
			t.Errorf("Got the words %q for %q, want torchrun: %t", words, script, want)
		}
	}
}

func TestReadVariables(t *testing.T) {
	line := readScript(`A=1; export B=$A; env C=1 true; for D in 1; do : ${E:=1} $D; done
		[ -n "$F" ] && [[ -z $G ]] && echo $F $G ${H:-$I} $H "${J%/}" '$K' \$L # $M`)

	if got := sets.List(line.Assigned); !slices.Equal(got, []string{"A", "B", "C", "D", "E"}) {
		t.Errorf("Got the assigned variables %v, want A to E", got)
	}
	if got := sets.List(line.Required); !slices.Equal(got, []string{"I", "J"}) {
		t.Errorf("Got the required variables %v, want I and J", got)
	}

	for script, want := range map[string]bool{". ./env": true, "export $(cat env)": true, "declare -x A": false, "echo source a": false} {
		if got := readScript(script).LoadsVariables; got != want {
			t.Errorf("Got LoadsVariables %t for %q, want %t", got, script, want)
		}
	}
}

func TestWordsGrowLinearly(t *testing.T) {
	for _, ends := range [][2]string{{"$(a ", ")"}, {"$(", ")"}, {"${a:-", "}"}} {
		script := strings.Repeat(ends[0], 50) + strings.Repeat("b", 100_000) + strings.Repeat(ends[1], 50)
		if got := len(strings.Join(readScript(script).Words, "")); got > 3*len(script) {
			t.Errorf("Got %d bytes of words from %d bytes of nested %s", got, len(script), ends[0])
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("f() { time a ${b:=$(c | d)} <<EOF; }\n$e\nEOF\nfor g in h; do export i=(j) $k; done")
	f.Fuzz(func(t *testing.T, script string) {
		for _, call := range readScript(script).Calls {
			if len(call.Args) == 0 {
				t.Errorf("Got an empty call for %q", script)
			}
		}
	})
}
