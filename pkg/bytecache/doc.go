// Package bytecache remembers what is expensive to make or to hold twice, up to a number
// of bytes: what has not been asked for longest goes first.
//
// It knows keys, values and what they weigh. It does not know when a value is out of
// date: a key names a value for ever.
package bytecache
