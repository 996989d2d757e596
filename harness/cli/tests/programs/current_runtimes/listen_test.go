// Talks to its own server, and then compares the reply with $EXPECTED.
package listen

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
)

func TestReply(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "pong") }))
	defer server.Close()
	reply, err := http.Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	if body, _ := io.ReadAll(reply.Body); string(body) != os.Getenv("EXPECTED") {
		t.Fatalf("the reply is %s", body)
	}
}
