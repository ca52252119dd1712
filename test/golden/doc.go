// Package golden compares generated text with the copy in the repository, and rewrites that
// copy when the test runs with -update.
//
// It knows files and the markers around a section, not how the text is made.
package golden
