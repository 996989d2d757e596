package store

import "testing"

func TestClose(t *testing.T) {
	store, finished := Open(), make(chan bool)
	go func() {
		store.Close()
		finished <- true
	}()
	store.Close()
	<-finished
}
