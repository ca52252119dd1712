// Package auth defines the user type and authentication errors for the history server, and
// implements unauthenticated access for loopback clients. The delegating package implements
// authentication and authorization for cluster users.
package auth
