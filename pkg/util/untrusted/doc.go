// Package untrusted bounds the cost of what a tenant can write.
//
// The size of a document says little about the memory that it needs: an empty replicated job is
// three bytes of JSON and over a kilobyte when decoded. One limit, [MaxDecodedBytes], therefore
// applies to what the controller decodes itself:
//
//   - [Unmarshal] and [UnmarshalYAML] reject an oversized document, such as an admission request or
//     a snapshot.
//   - [Size] and [CheckSize] measure a value that is already in memory, such as a rendered JobSet.
package untrusted
