// Fails or handles an error in the way that the second argument names, with the logger that the first names.
package main

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime/debug"

	"github.com/sirupsen/logrus"
	"go.uber.org/zap"
)

var entries []int

func apply() {
	entries[5]++ // The defect.
}

// Returns a function that logs an error with its stack, and the logger for an HTTP server.
func loggers(style string) (func(interface{}), *log.Logger) {
	switch style {
	case "plain":
		return func(err interface{}) { log.Printf("recovered: %v\n%s", err, debug.Stack()) }, log.Default()
	case "zap":
		logger, _ := zap.NewProduction()
		return func(err interface{}) { logger.Error("recovered", zap.Any("panic", err)) }, zap.NewStdLog(logger)
	case "logrus-json":
		logrus.SetFormatter(&logrus.JSONFormatter{})
	case "logrus-colours":
		logrus.SetFormatter(&logrus.TextFormatter{ForceColors: true})
	}
	report := func(err interface{}) {
		logrus.WithFields(logrus.Fields{"panic": err, "stack": string(debug.Stack())}).Error("recovered")
	}
	return report, log.New(errorWriter{}, "", 0)
}

type errorWriter struct{}

func (errorWriter) Write(text []byte) (int, error) {
	logrus.Error(string(text))
	return len(text), nil
}

func serve(errors *log.Logger, handle func()) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { handle() }))
	server.Config.ErrorLog = errors
	server.Start()
	server.Client().Get(server.URL)
	server.Close()
}

func main() {
	report, errors := loggers(os.Args[1])
	handled := func() {
		defer func() { report(recover()) }()
		apply()
	}
	switch os.Args[2] {
	case "panic":
		apply()
	case "handler":
		serve(errors, apply)
	case "handled":
		handled()
	case "handled-in-handler":
		serve(errors, handled)
	case "lost-peer":
		serve(errors, func() { panic(fmt.Errorf("read tcp: connection reset by peer")) })
	}
}
