// Package shell quotes command lines, and finds the inline script in a container's command, as in
// bash -c SCRIPT. The script is untrusted.
package shell
