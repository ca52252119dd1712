package httpserver

import (
	"context"
	"sync"
)

// Semaphore limits concurrency per client and in total. A request first waits for a per-client slot, so
// it never queues behind more than perClient requests from any other client. It is safe for concurrent use.
type Semaphore struct {
	slots     chan struct{}
	admitted  chan struct{} // requests that hold or wait for one of the slots
	perClient int

	mu      sync.Mutex
	clients map[string]*clientSlots
}

type clientSlots struct {
	slots chan struct{}
	// users is the number of requests that are holding or waiting for a slot.
	users int
}

// NewSemaphore returns a Semaphore with total slots and a limit of perClient slots per client. Up
// to maxQueued requests can be queued, not counting those that are blocked by the per-client limit.
func NewSemaphore(total, perClient, maxQueued int) *Semaphore {
	return &Semaphore{
		slots:     make(chan struct{}, total),
		admitted:  make(chan struct{}, total+maxQueued),
		perClient: perClient,
		clients:   map[string]*clientSlots{},
	}
}

// Acquire waits for a slot and returns the function that releases it. It returns false if the queue
// is full or ctx is done first.
func (s *Semaphore) Acquire(ctx context.Context, client string) (release func(), ok bool) {
	s.mu.Lock()
	if s.clients[client] == nil {
		s.clients[client] = &clientSlots{slots: make(chan struct{}, s.perClient)}
	}
	own := s.clients[client]
	own.users++
	s.mu.Unlock()

	var held []chan struct{}
	release = func() {
		for _, slots := range held {
			<-slots
		}

		s.mu.Lock()
		defer s.mu.Unlock()

		own.users--
		if own.users == 0 {
			delete(s.clients, client)
		}
	}

	wait := func(slots chan struct{}) bool {
		select {
		case slots <- struct{}{}:
			held = append(held, slots)
			return true
		case <-ctx.Done():
			return false
		}
	}

	if wait(own.slots) {
		select {
		case s.admitted <- struct{}{}:
			held = append(held, s.admitted)
			if wait(s.slots) {
				return release, true
			}
		default:
		}
	}

	release()
	return nil, false
}

// Len returns the number of slots that are held.
func (s *Semaphore) Len() int { return len(s.slots) }
