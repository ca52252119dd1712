// Package panics keeps a bug that one tenant's input triggers from ending a process that serves all tenants.
package panics
