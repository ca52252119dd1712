package untrusted

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	yamlv3 "go.yaml.in/yaml/v3"
)

// This file checks YAML that people write, in which aliases are common.

// ParseYAML parses one YAML document without expanding its aliases, unless that is too expensive.
// It returns an error if more text follows, which a conversion to JSON would drop.
func ParseYAML(document []byte) (*yamlv3.Node, error) {
	root := &yamlv3.Node{}
	err := withYAMLParser(document, func() error {
		decoder := yamlv3.NewDecoder(bytes.NewReader(document))
		switch err := decoder.Decode(root); {
		case errors.Is(err, io.EOF):
			return nil // The document has only comments.
		case err != nil:
			return err
		}

		if err := decoder.Decode(&yamlv3.Node{}); !errors.Is(err, io.EOF) {
			return errors.New("more text follows the first object: separate the objects with a line that has only ---")
		}
		return nil
	})

	return root, err
}

// nodeBytes is what AliasBytes counts for a node, in addition to its text.
const nodeBytes = 64

// AliasBytes returns the approximate number of bytes that the aliases in a YAML document expand to.
// It stops counting once the result exceeds limit, so an alias can refer to its own parent.
func AliasBytes(root *yamlv3.Node, limit int) int {
	total := 0

	var visit func(node *yamlv3.Node, isCopy bool)
	visit = func(node *yamlv3.Node, isCopy bool) {
		if isCopy {
			total += nodeBytes + len(node.Value)
		}
		if node.Alias != nil && total <= limit {
			visit(node.Alias, true)
		}
		for _, child := range node.Content {
			if total > limit {
				return
			}
			visit(child, isCopy)
		}
	}
	visit(root, false)

	return total
}

// CheckDuplicateKeys returns an error for the first key that a mapping has twice. Unlike the strict
// mode of sigs.k8s.io/yaml, it lets a key override one that a merge key (<<) has added.
func CheckDuplicateKeys(node *yamlv3.Node) error {
	if node.Kind == yamlv3.MappingNode {
		lines := map[string]int{}
		for i := 0; i < len(node.Content); i += 2 {
			key := node.Content[i]
			if key.Kind != yamlv3.ScalarNode || key.Tag == "!!merge" {
				continue
			}
			if first, found := lines[key.Value]; found {
				return fmt.Errorf("line %d: duplicate field %q, which line %d already sets: remove one of them", key.Line, key.Value, first)
			}
			lines[key.Value] = key.Line
		}
	}

	for _, child := range node.Content {
		if err := CheckDuplicateKeys(child); err != nil {
			return err
		}
	}

	return nil
}
