package harness

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"sync"
)

// Service simulates a Kubernetes Service: it forwards TCP connections to its backends in turn, and closes new connections
// if it has no backends.
type Service struct {
	listener net.Listener

	mu       sync.Mutex
	backends []string
	next     int
	closed   bool
	open     map[net.Conn]bool
	served   map[string]int
	running  sync.WaitGroup
}

// NewService starts a Service on a free loopback port.
func NewService() (*Service, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("failed to start the Service: %w", err)
	}
	s := &Service{listener: listener, open: map[net.Conn]bool{}, served: map[string]int{}}
	s.running.Go(s.accept)
	return s, nil
}

// Address returns the host:port that the Service listens on.
func (s *Service) Address() string { return s.listener.Addr().String() }

// SetBackends sets the addresses that receive new connections.
func (s *Service) SetBackends(addresses ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backends = addresses
}

// Served returns the number of connections that each backend has received.
func (s *Service) Served() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	served := map[string]int{}
	maps.Copy(served, s.served)
	return served
}

// CloseConnections closes all open connections, which forces clients to reconnect.
func (s *Service) CloseConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for connection := range s.open {
		_ = connection.Close() // it may already be closed
	}
}

// Close stops the Service and closes all connections.
func (s *Service) Close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	err := s.listener.Close()
	s.CloseConnections()
	s.running.Wait()
	return err
}

func (s *Service) accept() {
	for {
		client, err := s.listener.Accept()
		if err != nil {
			return
		}
		if !s.track(client) {
			return
		}
		s.running.Go(func() { s.forward(client) })
	}
}

// forward copies data between a client and a backend until either side closes the connection.
func (s *Service) forward(client net.Conn) {
	defer s.drop(client)
	server, err := s.dial()
	if err != nil || !s.track(server) {
		return
	}
	defer s.drop(server)
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.Copy(client, server) // the connection is closed regardless of the error
		_ = client.Close()
	})
	_, _ = io.Copy(server, client)
	_ = server.Close()
	back.Wait()
}

var errNoBackend = errors.New("no backend is available")

// dial connects to the next reachable backend.
func (s *Service) dial() (net.Conn, error) {
	s.mu.Lock()
	backends, first := s.backends, s.next
	s.next++
	s.mu.Unlock()
	for i := range backends {
		backend := backends[(first+i)%len(backends)]
		server, err := net.Dial("tcp", backend)
		if err == nil {
			s.mu.Lock()
			s.served[backend]++
			s.mu.Unlock()
			return server, nil
		}
	}
	return nil, errNoBackend
}

func (s *Service) track(connection net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = connection.Close()
		return false
	}
	s.open[connection] = true
	return true
}

func (s *Service) drop(connection net.Conn) {
	_ = connection.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, connection)
}

// Backends returns the addresses that receive new connections.
func (s *Service) Backends() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.backends
}
