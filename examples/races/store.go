// Package store has a race, which docs/races.md finds.
package store

import "sync/atomic"

// Store has background work that ends when done is closed.
type Store struct {
	closed atomic.Bool
	done   chan struct{}
}

// Open returns a running store.
func Open() *Store {
	return &Store{done: make(chan struct{})}
}

// Close may be called any number of times.
func (store *Store) Close() {
	if !store.closed.Load() {
		store.closed.Store(true)
		close(store.done)
	}
}
