// Package untrusted bounds the cost of what a tenant can write.
//
// The size of a document says little about the memory that it needs: an empty replicated job is three bytes of JSON and
// over a kilobyte when decoded. The controller and the history server therefore apply one limit, [MaxDecodedBytes], to
// every object, and check it before they decode the object:
//
//   - [Unmarshal] and [UnmarshalYAML] reject an oversized document, such as an admission request or a snapshot.
//   - [Prune] shrinks an oversized object that is already stored, and [PrunedError] recognizes the result.
//   - [Size] and [CheckSize] measure a value that is already in memory, such as a rendered JobSet.
package untrusted
