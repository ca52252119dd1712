// Package shell finds the inline script in a container's command, as in bash -c SCRIPT, and keeps a
// final tee from hiding its failure. The script is untrusted.
package shell
