// Package cmdutil has what the plugin's commands have in common: streams, flags, arguments,
// manifests, printers, errors with hints, and completion.
package cmdutil
