package results

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/trainjob/controller/pkg/util/shell"
)

// setting is a part of how a model was made, such as "--lr 0.1".
type setting struct {
	text string
	// position counts the arguments that only their order identifies, from 1. It is zero for all others.
	position int
}

// findDifferences returns for each record the settings that not all have. It ignores empty records.
func findDifferences(records []*record) [][]string {
	settings := make([][]setting, len(records))
	counts := map[setting]int{}
	total := 0
	for i, r := range records {
		if len(r.Attempts) == 0 {
			continue
		}

		total++
		settings[i] = listSettings(r)
		for s := range sets.New(settings[i]...) {
			counts[s]++
		}
	}

	differences := make([][]string, len(records))
	for i := range records {
		for _, s := range settings[i] {
			if counts[s] < total {
				differences[i] = append(differences[i], s.text)
			}
		}
	}

	return differences
}

func listSettings(r *record) []setting {
	settings := splitCommand(r.Command)
	for _, name := range slices.Sorted(maps.Keys(r.Env)) {
		settings = append(settings, setting{text: name + "=" + shell.Quote([]string{r.Env[name]})})
	}

	sizes := map[string]int32{"nodes": r.Nodes, "processes": r.Processes, "gpus": r.GPUs}
	for _, name := range []string{"nodes", "processes", "gpus"} {
		if sizes[name] > 0 {
			settings = append(settings, setting{text: fmt.Sprintf("%s:%d", name, sizes[name])})
		}
	}

	for _, key := range slices.Sorted(maps.Keys(r.Labels)) {
		settings = append(settings, setting{text: "label:" + key + "=" + r.Labels[key]})
	}

	return settings
}

// splitCommand returns the words of a command line, in which an option and its value count as one.
func splitCommand(command string) []setting {
	// A command line for a shell is one quoted word.
	if strings.HasPrefix(command, "'") && strings.HasSuffix(command, "'") {
		command = strings.Trim(command, "'")
	}

	var settings []setting
	position := 0
	awaitsValue := false
	for word := range strings.FieldsSeq(command) {
		_, err := strconv.ParseFloat(word, 64)
		isOption := strings.HasPrefix(word, "-") && err != nil
		isAssignment := strings.Contains(word, "=")
		switch {
		case isOption, isAssignment:
			settings = append(settings, setting{text: word})
		case awaitsValue:
			settings[len(settings)-1].text += " " + word
		default:
			position++
			settings = append(settings, setting{text: word, position: position})
		}
		awaitsValue = isOption && !isAssignment
	}

	return settings
}
