// Issues numbers over HTTP.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
)

var (
	mutex sync.Mutex
	last  int
)

func issue() int {
	mutex.Lock()
	defer mutex.Unlock()
	number := last + 1
	last = number
	return number
}

func handle(response http.ResponseWriter, request *http.Request) {
	fmt.Fprint(response, issue())
}

func main() {
	log.Fatal(http.ListenAndServe(os.Args[1]+":8000", http.HandlerFunc(handle)))
}
