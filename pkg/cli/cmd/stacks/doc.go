// Package stacks implements the stacks command, which shows where the ranks spend their time.
package stacks
