// Package workerhook embeds the Python code that reports exceptions and hangs from inside
// torchrun's workers. The code is in the python directory, and pkg/trainjob/termination reads its results.
package workerhook
