// Goroutines print their own stacks as a report would, and then block on the same line.
package main

import (
	"fmt"
	"path"
	"runtime"
	"strings"
	"sync"
	"time"
)

func announce[T any](wait string, value T) T {
	var frames []string
	for depth := 1; ; depth++ {
		pc, file, line, _ := runtime.Caller(depth)
		if path.Base(file) != "stacks.go" {
			break
		}
		frames = append(frames, fmt.Sprintf("%s at stacks.go:%d", runtime.FuncForPC(pc).Name(), line))
	}
	fmt.Printf("expected %s, in %s\n", wait, strings.Join(frames, ", called by "))
	return value
}

//go:noinline
func lockTwice() {
	var mutex sync.Mutex
	mutex.Lock()
	announce("waits for a lock", &mutex).Lock()
}

func main() {
	go func() { lockTwice() }()
	go func() { announce("waits to send on a channel", make(chan int)) <- 1 }()
	go func() { <-announce("waits to receive from a channel", make(chan int)) }()
	go func() {
		condition := sync.NewCond(&sync.Mutex{})
		condition.L.Lock()
		announce("waits for a condition variable", condition).Wait()
	}()
	go func() {
		var group sync.WaitGroup
		group.Add(1)
		announce("waits for a wait group", &group).Wait()
	}()
	time.Sleep(time.Hour)
}
