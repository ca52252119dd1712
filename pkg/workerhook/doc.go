// Package workerhook embeds the Python code that reports exceptions and hangs from inside
// torchrun's workers, and parses its results. The code is in the python directory, and
// docs/reference/worker-hook.md specifies the result format.
package workerhook
