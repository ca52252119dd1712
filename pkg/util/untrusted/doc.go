// Package untrusted detects small documents that require excessive CPU or memory to decode or encode. Use it
// for input that has not passed schema validation, such as the object in a mutating admission review, a
// snapshot or an external runtime. It also masks secrets and removes control characters in text.
package untrusted
