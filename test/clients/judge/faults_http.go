package judge

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"time"
)

// respond returns the function for an episode (one test scenario) in which the handler sends a response of the given shape,
// and the customer retries the request. At the end of the run, the checker asks for the saved response once more.
// The episode of a whole response has happened only when a retry has got a result.
func respond(shape shape) func(*process, *rand.Rand) bool {
	return func(p *process, _ *rand.Rand) bool {
		s := p.subject
		o := s.place(strings.ReplaceAll(string(shape), " ", "-"), order{shape: shape})
		p.call(o, attempt{})
		if !s.saw(o, charged) {
			return false
		}
		if response, _ := o.response(); response.Whole {
			return s.retry(o, 2, s.other(p))
		}
		s.customers.Go(func() { s.retry(o, 2, s.other(p)) })
		return true
	}
}

// breakUpload breaks off a three-megabyte upload after two megabytes. That is more than the proxy reads before it claims the
// key, so the upload breaks after the proxy has passed the request on. The key must then stay locked.
func breakUpload(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("upload", order{})
	breakOff := readerFunc(func() error {
		until := now() + s.timeout
		for !s.saw(o, began) && now() < until && sleep(s.ctx, 50*time.Millisecond) {
		}
		sleep(s.ctx, 100*time.Millisecond)
		return errors.New("the upload breaks off")
	})
	p.send(&call{order: o, upload: io.MultiReader(bytes.NewReader(make([]byte, 2<<20)), breakOff)})
	return s.saw(o, began)
}

// readerFunc is a reader that returns no bytes, only the function's error.
type readerFunc func() error

func (f readerFunc) Read([]byte) (int, error) { return 0, f() }
