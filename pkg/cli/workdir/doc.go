// Package workdir mounts the claim of a working directory, and reaches that directory through a
// training pod or a helper pod.
package workdir
