package judge

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// serve is the HTTP handler of the service behind the proxy under test. Its work counts as begun when a request arrives,
// because the proxy cannot know whether a service acts on the headers alone.
func (s *subject) serve(w http.ResponseWriter, r *http.Request) {
	var j job
	if err := json.Unmarshal([]byte(r.Header.Get("X-Job")), &j); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	c := s.callNamed(j.Call)
	c.note(event{kind: began})
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	// Imitate a timeout in the service: the service responds with an error, while the charge continues in the background.
	if c.page {
		s.background.Go(func() { s.charge(c, c.name) })
		if j.FailStatus == uncaught || j.FailStatus == uncaught429 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(j.FailStatus)
		return
	}
	response, ok := s.charge(c, c.name)
	switch {
	case !ok:
		w.WriteHeader(http.StatusTooManyRequests)
		return
	case response.Error != "":
		http.Error(w, response.Error, j.FailStatus)
		return
	case response.Abort && r.Close:
		breakOffUnchunked(w, response)
		return
	}
	for name, value := range response.Headers {
		var bytes []byte
		for _, character := range value {
			bytes = append(bytes, byte(character))
		}
		w.Header().Set(name, string(bytes))
	}
	w.WriteHeader(response.Status)
	for _, part := range response.Parts {
		// Check whether the proxy has hung up too early. Do so before the write rather than after it, because the proxy may
		// rightly hang up as soon as it has the last part.
		if r.Context().Err() != nil {
			c.note(event{kind: cut})
			return
		}
		// A failed write is noticed by the check before the next part, or when the saved response is replayed.
		_, _ = w.Write(part)
		_ = http.NewResponseController(w).Flush()
		time.Sleep(time.Duration(response.PauseMs) * time.Millisecond)
	}
	if response.Abort {
		panic(http.ErrAbortHandler)
	}
	if response.Whole || c.shape == stream {
		c.note(event{kind: finished})
	}
}

// breakOffUnchunked sends only the beginning of a response and closes the connection, as the server Jetty does when it fails
// after "Connection: close". Jetty does not use chunked encoding in that case, so the truncated body looks like a complete
// body.
func breakOffUnchunked(w http.ResponseWriter, response script) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "HTTP/1.1 %d Created\r\nConnection: close\r\nX-Name: %s\r\n\r\n%s",
		response.Status, response.Headers["X-Name"], response.Parts[0])
}
