// Package shell inspects the inline script in a container's command, as in bash -c SCRIPT, to tell
// whether the container's exit code shows a failure of training. The script is untrusted.
package shell
