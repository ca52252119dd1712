// Package shell quotes command lines, and reads the inline script in a container's command, as in
// bash -c SCRIPT. It runs nothing, and the script is untrusted.
package shell
