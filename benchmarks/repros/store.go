// A durable set of numbers, which is rewritten after each change. findings.py plants bugs in it.
package main

import (
	"encoding/json"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
)

var (
	mutex   sync.Mutex
	numbers = []int{}
)

func require(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func flush(name string) {
	file, err := os.Open(name)
	require(err)
	require(file.Sync())
	require(file.Close())
}

func save() {
	data, _ := json.Marshal(numbers)
	require(os.WriteFile("numbers.tmp", data, 0o600))
	flush("numbers.tmp")
	require(os.Rename("numbers.tmp", "numbers"))
	flush(".")
}

func handle(response http.ResponseWriter, request *http.Request) {
	mutex.Lock()
	defer mutex.Unlock()
	if number, err := strconv.Atoi(strings.TrimPrefix(request.URL.Path, "/add/")); err == nil {
		numbers = append(numbers, number)
		save()
		return
	}
	json.NewEncoder(response).Encode(numbers)
}

func main() {
	if data, err := os.ReadFile("numbers"); err == nil {
		json.Unmarshal(data, &numbers)
	}
	require(http.ListenAndServe(":8000", http.HandlerFunc(handle)))
}
