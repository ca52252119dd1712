package store

import (
	"bytes"
	"compress/flate"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// dictionary is text that the parts have in common. Parts are small, and what repeats in them
// repeats between them: with it they take a third of the room. It can never be changed, for
// what was written with it cannot be read without it: another one needs another format.
//
//go:embed dictionary.txt
var dictionary []byte

// formats of a stored text; its first byte.
const flateWithDictionary = 1

var (
	compressors = sync.Pool{New: func() any {
		w, err := flate.NewWriterDict(io.Discard, flate.DefaultCompression, dictionary)
		if err != nil {
			panic(err) // of a level that does not exist
		}
		return w
	}}
	decompressors = sync.Pool{New: func() any { return flate.NewReaderDict(bytes.NewReader(nil), dictionary) }}
)

// pack compresses a text.
func pack(text []byte) []byte {
	var b bytes.Buffer
	b.WriteByte(flateWithDictionary)
	w := compressors.Get().(*flate.Writer)
	defer compressors.Put(w)
	w.Reset(&b)
	// A buffer takes everything.
	_, _ = w.Write(text)
	_ = w.Close()
	return b.Bytes()
}

// unpack is the text that pack was given.
func unpack(data []byte) ([]byte, error) {
	if len(data) == 0 || data[0] != flateWithDictionary {
		return nil, fmt.Errorf("a text of %d bytes in a format that this version does not know", len(data))
	}
	r := decompressors.Get().(io.ReadCloser)
	defer decompressors.Put(r)
	if err := r.(flate.Resetter).Reset(bytes.NewReader(data[1:]), dictionary); err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func encode(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return pack(text), nil
}

func decode(data []byte, into any) error {
	text, err := unpack(data)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}
