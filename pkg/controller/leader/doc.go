// Package leader runs the controllers under leader election.
//
// It adds two guarantees to client-go's leader election: the Lease is released only after the workers
// have stopped, and clients wrapped by Elector.Fence send no write requests after the Lease has expired.
package leader
