package pipeline

import "net/http"

type Discard struct{}

func (Discard) Header() http.Header { return http.Header{} }

func (Discard) Write(b []byte) (int, error) { return len(b), nil }

func (Discard) WriteHeader(int) {}
