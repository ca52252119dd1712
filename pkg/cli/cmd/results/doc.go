// Package results implements the results command, which ranks the working directories on a claim.
package results
