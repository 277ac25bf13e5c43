package cli

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/anonymous"
)

// readyTimeout is how long a frozen server can delay the start of a command.
const readyTimeout = time.Second

// readyFirst returns the servers, rotated to begin at the first one that is ready. If none is, it keeps their order. It
// probes only once, so that all clients of a command begin at the same server.
//
// The client cannot always leave a broken node by itself. It must not repeat a change that a frozen node may have received,
// and a node that is cut off from its peers describes a cluster without a leader.
func (f *AdminFlags) readyFirst(credential client.Option) []string {
	if f.ordered == nil {
		urls := f.Addresses()
		first := f.firstReady(urls, credential)
		f.ordered = slices.Concat(urls[first:], urls[:first])
	}
	return f.ordered
}

// firstReady returns the index of the first server that is ready within readyTimeout, or 0 if there is none. A client cannot
// be created without a credential, but the probes do not send it.
func (f *AdminFlags) firstReady(urls []string, credential client.Option) int {
	// During completion, cobra parses the flags twice, so a single --server appears twice.
	hasChoice := slices.ContainsFunc(urls, func(url string) bool { return url != urls[0] })
	if !hasChoice {
		return 0
	}

	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel() // runs first, so that a silent server later in the list delays nothing

	results := make([]chan error, len(urls))
	for i, url := range urls {
		c, err := f.ConnectTo([]string{url}, credential, client.WithoutRetries())
		if err != nil {
			return 0 // creating the command's own client reports the error
		}
		results[i] = make(chan error, 1)
		probes.Go(func() { results[i] <- c.Ready(anonymous.Probe(ctx)) })
	}
	for i, result := range results {
		if err := <-result; err == nil {
			return i
		}
	}
	return 0
}
