package main

import (
	"encoding/json"
	"reflect"
	"testing"

	"sigs.k8s.io/yaml"
)

const crd = `
spec:
  versions:
  - schema:
      openAPIV3Schema:
        properties:
          spec:
            properties:
              own:
                description: kept
                x-kubernetes-validations:
                - rule: self == oldSelf
              template:
                description: kept
                properties:
                  spec:
                    description: kept
                    properties:
                      network:
                        x-kubernetes-validations:
                        - rule: self == oldSelf
                      both:
                        x-kubernetes-validations:
                        - rule: self == oldSelf
                        - rule: self > 0
              port:
                anyOf:
                - type: integer
                - type: string
                x-kubernetes-int-or-string: true
              size:
                anyOf:
                - type: integer
                - type: string
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(k)?$
                x-kubernetes-int-or-string: true
              trainer:
                properties:
                  resourcesPerNode:
                    properties:
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(k)?$
                          x-kubernetes-int-or-string: true
              runtimePatches:
                items:
                  properties:
                    trainingRuntimeSpec:
                      properties:
                        env:
                          items:
                            properties:
                              name:
                                type: string
                              valueFrom:
                                type: object
`

const trimmedCRD = `
spec:
  versions:
  - schema:
      openAPIV3Schema:
        properties:
          spec:
            properties:
              own:
                description: kept
                x-kubernetes-validations:
                - rule: self == oldSelf
              template:
                description: kept
                properties:
                  spec:
                    description: kept
                    properties:
                      network: {}
                      both:
                        x-kubernetes-validations:
                        - rule: self > 0
              port:
                anyOf:
                - type: integer
                - type: string
                maximum: 2147483647
                minimum: -2147483648
                x-kubernetes-int-or-string: true
              size:
                maxItems: 0
                maxProperties: 0
                minItems: 1
                minProperties: 1
                not:
                  enum: [true, false]
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(k)?$
                x-kubernetes-preserve-unknown-fields: true
              trainer:
                properties:
                  resourcesPerNode:
                    properties:
                      limits:
                        additionalProperties:
                          maxItems: 0
                          maxProperties: 0
                          minItems: 1
                          minimum: 0
                          minProperties: 1
                          not:
                            enum: [true, false]
                          pattern: ^(\+?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))|-(0+(\.0*)?|\.0+))(k)?$
                          x-kubernetes-preserve-unknown-fields: true
              runtimePatches:
                items:
                  properties:
                    trainingRuntimeSpec:
                      properties:
                        env:
                          items:
                            properties:
                              name:
                                minLength: 1
                                pattern: ^[ -<>-~]*$
                                type: string
                              valueFrom:
                                maxProperties: 1
                                minProperties: 1
                                type: object
`

func TestTrim(t *testing.T) {
	got, want := parseYAML(t, crd), parseYAML(t, trimmedCRD)
	if err := trim(got); err != nil {
		t.Fatal(err)
	}
	// Round-trip through YAML to normalize the numeric types.
	written, err := yaml.Marshal(got)
	if err != nil {
		t.Fatal(err)
	}
	got = parseYAML(t, string(written))
	if !reflect.DeepEqual(got, want) {
		raw, _ := json.MarshalIndent(got, "", " ")
		t.Errorf("unexpected result:\n%s", raw)
	}
}

func TestTrimPodDescriptions(t *testing.T) {
	got := parseYAML(t, `{description: pod, properties: {volumes: {description: one}, containers: {description: one, items: {description: item,
		properties: {env: {description: two, items: {properties: {description: {description: three, type: string}}}}}}}}}`)
	want := parseYAML(t, `{description: pod, properties: {volumes: {description: one}, containers: {description: one, items: {
		properties: {env: {description: two, items: {properties: {description: {type: string}}}}}}}}}`)
	if trimPodDescriptions(got); !reflect.DeepEqual(got, want) {
		t.Errorf("got schema %v, want %v", got, want)
	}
}

func TestTrimRejectsNonCRD(t *testing.T) {
	if err := trim(map[string]any{"kind": "List"}); err == nil {
		t.Error("trim() succeeded, want an error")
	}
}

func parseYAML(t *testing.T, text string) map[string]any {
	t.Helper()
	var m map[string]any
	if err := yaml.Unmarshal([]byte(text), &m); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestAddInt32Bounds(t *testing.T) {
	schema := map[string]any{"properties": map[string]any{
		"plain":   map[string]any{"type": "integer", "format": "int32"},
		"limited": map[string]any{"type": "integer", "format": "int32", "minimum": 0, "maximum": 100},
		"port":    map[string]any{"anyOf": []any{"integer", "string"}, "x-kubernetes-int-or-string": true},
		"large":   map[string]any{"type": "integer", "format": "int64"},
		"cpu":     map[string]any{"x-kubernetes-int-or-string": true, "pattern": quantityPrefix + "$"},
		"text":    map[string]any{"type": "string"},
	}}
	addInt32Bounds(schema)
	for name, want := range map[string][2]any{
		"plain":   {-1 << 31, 1<<31 - 1},
		"limited": {0, 100},
		"port":    {-1 << 31, 1<<31 - 1},
		"large":   {nil, nil},
		"cpu":     {nil, nil},
		"text":    {nil, nil},
	} {
		got := nestedField(schema, "properties", name).(map[string]any)
		if got["minimum"] != want[0] || got["maximum"] != want[1] {
			t.Errorf("%s: got bounds [%v %v], want %v", name, got["minimum"], got["maximum"], want)
		}
	}
}
