// Package launch builds the container command that unpacks a user's code and starts it.
package launch
