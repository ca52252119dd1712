// Package registry adds a file to a container image in a registry, without a container runtime.
package registry
