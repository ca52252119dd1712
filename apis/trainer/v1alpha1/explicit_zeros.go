package v1alpha1

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// A patch says `readOnly: false` to undo the runtime's true. In the Go types of Kubernetes
// that field is a plain boolean, and false the same as nothing; so what was given is kept
// beside it.

// UnmarshalJSON reads a patch, and notes which fields were given as false or 0.
func (p *TrainingRuntimeSpecPatch) UnmarshalJSON(data []byte) error {
	type plain TrainingRuntimeSpecPatch // without this method
	var read plain
	if err := utiljson.Unmarshal(data, &read); err != nil {
		return err
	}
	*p = TrainingRuntimeSpecPatch(read)
	if !maybeZero.Match(data) {
		return nil
	}
	var given any
	if err := utiljson.Unmarshal(data, &given); err != nil {
		return err
	}
	p.ExplicitZeros = appendZeros(nil, "", given, reflect.TypeFor[plain]())
	slices.Sort(p.ExplicitZeros)
	return nil
}

// MarshalJSON writes a patch, with the fields that were given as false or 0.
func (p TrainingRuntimeSpecPatch) MarshalJSON() ([]byte, error) {
	type plain TrainingRuntimeSpecPatch
	data, err := json.Marshal(plain(p))
	if err != nil || len(p.ExplicitZeros) == 0 {
		return data, err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber() // whole numbers stay whole
	var tree any
	if err := decoder.Decode(&tree); err != nil {
		return nil, err
	}
	for _, pointer := range p.ExplicitZeros {
		if leaf, ok := fieldAt(reflect.ValueOf(&p).Elem(), pointer); ok && leaf.IsZero() {
			setAt(tree, pointer, leaf.Interface())
		}
	}
	return json.Marshal(tree)
}

// GivenAsZero are the addresses, in this very patch, of the fields that were given as false
// or 0: *bool, *int32 and so on.
func (p *TrainingRuntimeSpecPatch) GivenAsZero() map[any]bool {
	if p == nil || len(p.ExplicitZeros) == 0 {
		return nil
	}
	given := make(map[any]bool, len(p.ExplicitZeros))
	for _, pointer := range p.ExplicitZeros {
		if leaf, ok := fieldAt(reflect.ValueOf(p).Elem(), pointer); ok && leaf.IsZero() {
			given[leaf.Addr().Interface()] = true
		}
	}
	return given
}

// maybeZero matches JSON that may give a field as false or 0. Most patches do not.
var maybeZero = regexp.MustCompile(`:\s*(false|-?0)`)

// appendZeros adds the pointers of the fields below a value that are false or 0 in it, and
// no pointers in the type.
func appendZeros(pointers []string, at string, given any, typ reflect.Type) []string {
	for typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	switch given := given.(type) {
	case map[string]any:
		if typ.Kind() != reflect.Struct || readsItself(typ) {
			return pointers // keys of a map stay whatever their values are
		}
		for name, value := range given {
			field, found := fieldNamed(typ, name)
			switch {
			case !found:
			case isPlain(field.Type.Kind()):
				if value == false || value == int64(0) || value == float64(0) {
					pointers = append(pointers, at+"/"+name)
				}
			default:
				pointers = appendZeros(pointers, at+"/"+name, value, field.Type)
			}
		}
	case []any:
		if typ.Kind() != reflect.Slice || isPlain(typ.Elem().Kind()) {
			return pointers
		}
		for i, value := range given {
			pointers = appendZeros(pointers, fmt.Sprint(at, "/", i), value, typ.Elem())
		}
	}
	return pointers
}

// readsItself says whether a type has a form of its own in JSON, as quantities do.
func readsItself(typ reflect.Type) bool {
	return reflect.PointerTo(typ).Implements(reflect.TypeFor[json.Unmarshaler]())
}

// isPlain says whether a field of the kind is a boolean or a number and no pointer.
func isPlain(kind reflect.Kind) bool {
	return kind == reflect.Bool || reflect.Int <= kind && kind <= reflect.Float64 && kind != reflect.Uintptr
}

// fieldNamed finds a field by its name in JSON, in embedded structs too.
func fieldNamed(typ reflect.Type, name string) (reflect.StructField, bool) {
	for i := range typ.NumField() {
		field := typ.Field(i)
		tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case tag == name && name != "":
			return field, true
		case field.Anonymous && tag == "" && field.Type.Kind() == reflect.Struct:
			if inner, found := fieldNamed(field.Type, name); found {
				inner.Index = append(slices.Clone(field.Index), inner.Index...)
				return inner, true
			}
		}
	}
	return reflect.StructField{}, false
}

// fieldAt is the boolean or number that a pointer leads to. There is none if the patch was
// changed since the pointer was noted.
func fieldAt(v reflect.Value, pointer string) (reflect.Value, bool) {
	for part := range strings.SplitSeq(strings.TrimPrefix(pointer, "/"), "/") {
		for v.Kind() == reflect.Pointer {
			if v.IsNil() {
				return v, false
			}
			v = v.Elem()
		}
		switch v.Kind() {
		case reflect.Struct:
			field, found := fieldNamed(v.Type(), part)
			if !found {
				return v, false
			}
			v = v.FieldByIndex(field.Index)
		case reflect.Slice:
			i, err := strconv.Atoi(part)
			if err != nil || i < 0 || i >= v.Len() {
				return v, false
			}
			v = v.Index(i)
		default:
			return v, false
		}
	}
	return v, isPlain(v.Kind())
}

// setAt sets a field of a tree of JSON if the object that has it is there.
func setAt(tree any, pointer string, value any) {
	parts := strings.Split(strings.TrimPrefix(pointer, "/"), "/")
	for i, part := range parts {
		switch node := tree.(type) {
		case map[string]any:
			if i == len(parts)-1 {
				node[part] = value
				return
			}
			tree = node[part]
		case []any:
			at, err := strconv.Atoi(part)
			if err != nil || at < 0 || at >= len(node) {
				return
			}
			tree = node[at]
		default:
			return
		}
	}
}
