// Package project reads what the files of a Python project declare, without executing any of them.
package project
