package untrusted

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"sync"
)

// MaxDecodedBytes limits the memory that the lists, maps and strings of one decoded object can use.
// It is twice the size limit of etcd, which leaves room for about 20,000 environment variables next
// to a script of 1.5 MiB.
const MaxDecodedBytes = 3 << 20

// maxValueBytes exceeds the size of the largest struct in the APIs, not counting what it refers to.
const maxValueBytes = 2 << 10

// TooLargeError reports that an object exceeds MaxDecodedBytes.
type TooLargeError struct {
	// Field is the path, without indexes and keys, of the field that uses more than half of the limit, or "".
	Field string
}

func (e *TooLargeError) Error() string {
	fix := "remove entries from its longest lists and maps"
	if e.Field != "" {
		fix = "shorten " + e.Field
	}
	return fmt.Sprintf("the object needs more than %d MiB of memory when decoded: %s", MaxDecodedBytes>>20, fix)
}

// Size returns the approximate number of bytes that a decoded API object refers to. It counts
// shared strings repeatedly.
func Size(object any) int { return sizeOf(reflect.ValueOf(object)) }

// CheckSize returns a *TooLargeError if the Size of object exceeds MaxDecodedBytes.
func CheckSize(object any) error {
	if Size(object) > MaxDecodedBytes {
		return &TooLargeError{}
	}
	return nil
}

func sizeOf(v reflect.Value) (size int) {
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			return int(v.Elem().Type().Size()) + sizeOf(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			size += int(v.Type().Elem().Size()) + sizeOf(v.Index(i))
		}
	case reflect.Map:
		if v.Len() > 0 {
			size = (minMapEntries + v.Len()) * mapEntrySize(v.Type())
			for key, value := range v.Seq2() {
				size += sizeOf(key) + sizeOf(value)
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() { // Unexported fields, such as a time's location, are shared.
				size += sizeOf(field)
			}
		}
	default:
	}

	return size
}

// minMapEntries accounts for the memory that a map allocates in advance.
const minMapEntries = 4

// mapEntrySize returns the memory used by an entry of a map that is half full.
func mapEntrySize(t reflect.Type) int { return 2 * int(t.Key().Size()+t.Elem().Size()) }

// isSmall reports whether a JSON document is within MaxDecodedBytes regardless of its type. It is
// much faster than decoding, and true for typical objects.
func isSmall(document []byte) bool {
	values := bytes.Count(document, []byte(",")) + bytes.Count(document, []byte("{")) + bytes.Count(document, []byte("["))
	return len(document)+values*maxValueBytes <= MaxDecodedBytes
}

// checkDocument returns a *TooLargeError if decoding a JSON document into type t would allocate
// more than limit bytes. It runs in linear time and does not retain what it reads. It leaves syntax
// and type errors to the decoder.
func checkDocument(document []byte, t reflect.Type, limit int) error {
	if !json.Valid(document) { // This also limits the nesting depth.
		return nil
	}

	m := meter{decoder: json.NewDecoder(bytes.NewReader(document)), limit: limit}
	m.decoder.UseNumber()
	m.measure(t)
	if m.size > limit {
		return &TooLargeError{Field: strings.TrimPrefix(m.field, ".")}
	}

	return nil
}

// meter computes the Size that a valid JSON document would have when decoded. It stops when size
// exceeds limit.
type meter struct {
	decoder *json.Decoder
	size    int
	limit   int
	// field is the path for TooLargeError. It is built from the end while the recursion unwinds.
	field string
}

var (
	unmarshalerType = reflect.TypeFor[json.Unmarshaler]()
	objectType      = reflect.TypeFor[map[string]any]()
	arrayType       = reflect.TypeFor[[]any]()
)

// skipped discards a JSON value without copying it.
type skipped struct{}

func (*skipped) UnmarshalJSON([]byte) error { return nil }

// measure reads the next value, which is decoded into type t. A nil type means that the decoder
// ignores the value.
func (m *meter) measure(t reflect.Type) {
	if t == nil {
		_ = m.decoder.Decode(&skipped{}) // The document is valid.
		return
	}

	token, _ := m.decoder.Token()
	if token != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
		m.size += int(t.Size())
	}

	switch token := token.(type) {
	case string:
		m.size += len(token)
	case json.Delim:
		if token == '[' {
			m.measureArray(t)
		} else {
			m.measureObject(t)
		}
		_, _ = m.decoder.Token() // the closing delimiter
	}
}

func (m *meter) measureArray(t reflect.Type) {
	if t.Kind() == reflect.Interface {
		t = arrayType
		m.size += int(t.Size())
	}

	for m.size <= m.limit && m.decoder.More() {
		if t.Kind() != reflect.Slice {
			m.measure(nil)
			continue
		}
		m.size += int(t.Elem().Size())
		m.measure(t.Elem())
	}
}

func (m *meter) measureObject(t reflect.Type) {
	if t.Kind() == reflect.Interface {
		t = objectType
	}
	if t.Kind() == reflect.Map {
		m.size += minMapEntries * mapEntrySize(t)
	}

	for m.size <= m.limit && m.decoder.More() {
		key := nextKey(m.decoder)
		start := m.size
		if t.Kind() == reflect.Map {
			m.size += mapEntrySize(t) + len(key)
			m.measure(t.Elem())
			continue
		}

		m.measure(fieldType(t, key))
		if m.size > m.limit && m.size-start > m.limit/2 {
			m.field = "." + key + m.field
		}
	}
}

// nextKey reads the key of an entry in a valid JSON object.
func nextKey(decoder *json.Decoder) string {
	token, _ := decoder.Token()
	key, _ := token.(string)
	return key
}

// fieldType returns the type that the entry key of a JSON object is decoded into, or nil if t has
// no such field.
func fieldType(t reflect.Type, key string) reflect.Type { return jsonFields(t)[foldCase(key)] }

// foldCase maps keys that encoding/json considers equal to the same string.
func foldCase(key string) string { return strings.ToLower(strings.ToUpper(key)) }

// fieldCache holds the results of jsonFields by type.
var fieldCache sync.Map

// jsonFields returns the types of a struct's fields by their case-folded JSON names. The result is
// empty for other types, and for types that decode themselves. Those, like managedFields, keep at
// most a copy of the document.
func jsonFields(t reflect.Type) map[string]reflect.Type {
	if cached, found := fieldCache.Load(t); found {
		return cached.(map[string]reflect.Type)
	}

	fields := map[string]reflect.Type{}
	if t.Kind() == reflect.Struct && !reflect.PointerTo(t).Implements(unmarshalerType) {
		for field := range t.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			switch {
			case name != "":
				fields[foldCase(name)] = field.Type
			case field.Anonymous:
				maps.Copy(fields, jsonFields(field.Type))
			default:
				fields[foldCase(field.Name)] = field.Type
			}
		}
	}

	fieldCache.Store(t, fields)
	return fields
}
