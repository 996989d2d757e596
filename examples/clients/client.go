// A client for the store in examples/own-program/server.py. To use it: go build client.go, and
// client: {command: ["{here}/client", "{address}"]}
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"syscall"
	"time"
)

type op struct {
	F     string          `json:"f"`
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

var client = http.Client{Timeout: time.Second}

func carryOut(op op) (any, error) {
	method, url := map[string]string{"read": "GET", "write": "PUT"}[op.F], "http://"+os.Args[1]+":8000/"+op.Key
	if method == "" {
		return map[string]any{"type": "fail", "error": "unsupported"}, nil
	}
	request, _ := http.NewRequest(method, url, bytes.NewReader(op.Value))
	answer, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != 200 {
		return nil, errors.New(answer.Status)
	}
	var value any
	if op.F == "read" {
		err = json.NewDecoder(answer.Body).Decode(&value)
	}
	return map[string]any{"type": "ok", "value": value}, err
}

func main() {
	questions, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var next op
		if questions.Decode(&next) != nil {
			return
		}
		answer, err := carryOut(next)
		if errors.Is(err, syscall.ECONNREFUSED) { // the request was never sent, so the failure is definite
			answer = map[string]any{"type": "fail", "error": "refused"}
		} else if err != nil {
			answer = map[string]any{"type": "info", "error": fmt.Sprint(err)}
		}
		answers.Encode(answer)
	}
}
