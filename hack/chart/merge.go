package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// alternative is what a place of an object holds in some of the variants.
type alternative struct {
	in    set
	value any
}

func union(alternatives []alternative) set {
	var in set
	for _, a := range alternatives {
		in |= a.in
	}
	return in
}

// printer writes the YAML of objects that differ between variants, with conditions around
// what differs.
type printer struct {
	text strings.Builder
	err  error
}

// guarded writes what print does, inside of a condition if it is not in all of the
// variants that are left here.
func (p *printer) guarded(in, left set, print func()) {
	if in == left {
		print()
		return
	}
	asked, err := condition(in)
	if err != nil {
		p.err = err
	}
	fmt.Fprintf(&p.text, "{{- if %s }}\n", asked)
	print()
	p.text.WriteString("{{- end }}\n")
}

// member writes one member of a map or list, which begins with the text start.
func (p *printer) member(start, indent string, alternatives []alternative) {
	for _, group := range distinct(alternatives) {
		p.guarded(group[0].in, union(alternatives), func() { p.equal(start, indent, group[0].value) })
	}
}

// equal writes a member that is the same in all variants.
func (p *printer) equal(start, indent string, value any) {
	text, err := yaml.Marshal(value)
	if err != nil {
		p.err = err
	}
	lines := strings.Split(strings.TrimSuffix(escape(string(text)), "\n"), "\n")
	if nested(value) && strings.HasSuffix(start, ":") {
		p.text.WriteString(indent + start + "\n")
		indent += depth(value)
	} else {
		p.text.WriteString(indent + start + " " + lines[0] + "\n")
		lines = lines[1:]
		if nested(value) {
			indent += "  "
		}
	}
	for _, line := range lines {
		p.text.WriteString(strings.TrimRight(indent+line, " ") + "\n")
	}
}

// depth is by how much what is below a key is indented: lists are not.
func depth(value any) string {
	if _, ok := value.([]any); ok {
		return ""
	}
	return "  "
}

// nested says whether a value takes more than the line of its key.
func nested(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		return len(value) > 0
	case []any:
		return len(value) > 0
	}
	return false
}

// place writes a member of which the variants may differ.
func (p *printer) place(start, indent string, alternatives []alternative) {
	switch {
	case len(distinct(alternatives)) == 1:
		p.equal(start, indent, alternatives[0].value)
	case every[map[string]any](alternatives):
		p.text.WriteString(indent + start + "\n")
		p.fields(indent+"  ", alternatives)
	case every[[]any](alternatives) && strings.HasSuffix(start, ":"):
		p.text.WriteString(indent + start + "\n")
		p.items(indent, alternatives)
	default:
		p.member(start, indent, alternatives)
	}
}

// fields writes the members of maps that differ.
func (p *printer) fields(indent string, alternatives []alternative) {
	names := map[string]bool{}
	for _, a := range alternatives {
		for name := range a.value.(map[string]any) {
			names[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		var members []alternative
		for _, a := range alternatives {
			if value, ok := a.value.(map[string]any)[name]; ok {
				members = append(members, alternative{a.in, value})
			}
		}
		p.guarded(union(members), union(alternatives), func() { p.place(name+":", indent, members) })
	}
}

// items writes the members of lists that differ, in an order that fits them all.
func (p *printer) items(indent string, alternatives []alternative) {
	var order []string
	items := map[string][]alternative{}
	for _, a := range alternatives {
		last := -1
		for _, value := range a.value.([]any) {
			id := identity(value)
			if at := slices.Index(order, id); at >= 0 {
				if at < last {
					p.err = fmt.Errorf("the variants have %s in different orders", id)
				}
				last = at
			} else {
				last++
				order = slices.Insert(order, last, id)
			}
			items[id] = append(items[id], alternative{a.in, value})
		}
	}
	for _, id := range order {
		p.guarded(union(items[id]), union(alternatives), func() { p.item(indent, items[id]) })
	}
}

// item writes one of a list: all its fields below a dash of their own if variants differ.
func (p *printer) item(indent string, alternatives []alternative) {
	if len(distinct(alternatives)) == 1 {
		p.equal("-", indent, alternatives[0].value)
		return
	}
	p.text.WriteString(indent + "-\n")
	p.fields(indent+"  ", alternatives)
}

// identity is what makes members of two lists the same one: its name, or all of it.
func identity(value any) string {
	if fields, ok := value.(map[string]any); ok {
		if name, ok := fields["name"].(string); ok {
			return name
		}
	}
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // it was read from JSON
	}
	return string(text)
}

func every[T any](alternatives []alternative) bool {
	return !slices.ContainsFunc(alternatives, func(a alternative) bool { _, ok := a.value.(T); return !ok })
}

// distinct puts the same values of several variants together.
func distinct(alternatives []alternative) [][]alternative {
	var groups [][]alternative
next:
	for _, a := range alternatives {
		for i := range groups {
			if reflect.DeepEqual(groups[i][0].value, a.value) {
				groups[i][0].in |= a.in
				continue next
			}
		}
		groups = append(groups, []alternative{a})
	}
	return groups
}

// escape keeps Helm from reading what is for others, such as the texts of alerts.
func escape(text string) string { return strings.ReplaceAll(text, "{{", `{{ "{{" }}`) }
