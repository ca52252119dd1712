// Package suspend implements the suspend and resume commands.
package suspend
