// Answers each line with the wall clock and the Go monotonic clock, in
// nanoseconds. If the line holds a number, two timed waits of that many milliseconds come first.
package main

import (
	"bufio"
	"fmt"
	"os"
	"time"
)

func main() {
	start := time.Now()
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		if duration, err := time.ParseDuration(in.Text() + "ms"); err == nil {
			time.Sleep(duration)
			<-time.After(duration)
		}
		now := time.Now()
		fmt.Println(now.UnixNano(), int64(now.Sub(start)))
	}
}
