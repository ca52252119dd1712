// Package httpserver runs the HTTP servers of the controller and the history server, and bounds the resources
// that unauthenticated clients can use.
//
// These servers may be reachable from any pod. Clients are identified by IP address, and all limits
// are enforced fairly, so that a client that floods a server causes only its own requests to be
// delayed or dropped:
//
//   - [Start] bounds the number of connections and the rate of each client's TLS handshakes.
//   - [ReadBody] and [WriteBody] count large requests and unread responses toward the connection limit.
//   - [ReviewLimiter] bounds the requests that verify credentials with the API server.
//   - [Semaphore] and [RateLimiter] bound other work in handlers.
package httpserver
