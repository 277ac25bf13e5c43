package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// The cold replays come at a steady rate, as retries do: about a thousand a second.
	coldWorkers, coldPause = 10, 10 * time.Millisecond
	coldClaimers           = 8
)

var sizingColumns = []string{
	"results", "RSS MB", "peak RSS MB", "disk MB", "written ÷ saved", "CPU µs a job", "restart, CPU s", "until it rests, CPU s",
	"p99 of claims, ms", "with cold replays ÷ without",
}

// measureSizing fills a node with results, and prints a row at each of the sizes. Its figures cover the time since the row before.
func measureSizing(ctx context.Context, s *syllecta, o options, dir string, out, progress io.Writer) error {
	n, err := startLoneNode(ctx, s, dir, progress)
	if err != nil {
		return err
	}
	defer n.stop()
	fmt.Fprintf(out, "One node, results of %.0f bytes.\n\n", s.orders.meanBytes())
	printRow(out, sizingColumns...)
	printRow(out, slices.Repeat([]string{"--:"}, len(sizingColumns))...)
	stored, save := 0, saveOrder(n.client, s.orders)
	for _, size := range o.sizing {
		before, errBefore := n.footprint()
		err := n.fill(ctx, stored, size, preloadWorkers, func(ctx context.Context, i int) error {
			return save(ctx, preloadedKey(i))
		})
		after, errAfter := n.footprint()
		if err := errors.Join(errBefore, err, errAfter); err != nil {
			return err
		}
		added, disk := float64(size-stored), n.diskBytes()
		stored = size
		untilReady, untilRest, err := n.restart(ctx)
		if err != nil {
			return err
		}
		p99, ratio, err := n.besideColdReplays(ctx, o, s.orders, size)
		if err != nil {
			return err
		}
		printRow(out, fmt.Sprint(size), megabytes(after.resident), megabytes(after.peak), megabytes(disk),
			number(float64(after.output-before.output)/added/s.orders.meanBytes()), number(float64((after.cpu-before.cpu).Microseconds())/added),
			number(untilReady.Seconds()), number(untilRest.Seconds()), spreadText(p99), spreadText(ratio))
	}
	return nil
}

func printRow(out io.Writer, cells ...string) {
	fmt.Fprintf(out, "| %s |\n", strings.Join(cells, " | "))
}

// besideColdReplays measures claims of new keys, by turns alone and beside replays that the page cache cannot serve. Each
// replay must have the bytes that were saved.
func (n *loneNode) besideColdReplays(ctx context.Context, o options, saved orders, stored int) (p99, ratios []float64, err error) {
	claimers := slices.Repeat([]claim{claimNew(n.client)}, coldClaimers)
	replayers := slices.Repeat([]claim{cold(stored, func(ctx context.Context, key string) error {
		time.Sleep(rand.N(2 * coldPause))
		got, err := n.client.Claim(ctx, ourScope, key)
		if err == nil && (got.Record == nil || !bytes.Equal(got.Record.Body, saved.encoded(key))) {
			return errNotReplayed
		}
		return err
	})}, coldWorkers)
	for range o.rounds {
		var turns [2]float64
		for i, beside := range [2][]claim{nil, replayers} {
			n.evict()
			var replaying errgroup.Group
			replaying.Go(func() error {
				_, err := work(ctx, beside, o.duration)
				return err
			})
			latencies, err := work(ctx, claimers, o.duration)
			if err := errors.Join(err, replaying.Wait()); err != nil {
				return nil, nil, err
			}
			m, err := newMeasurement(latencies, o.duration, usage{})
			if err != nil {
				return nil, nil, err
			}
			turns[i] = m.P99Ms
		}
		p99, ratios = append(p99, turns[0]), append(ratios, turns[1]/turns[0])
	}
	return p99, ratios, nil
}
