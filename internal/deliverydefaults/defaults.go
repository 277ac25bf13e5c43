// Package deliverydefaults has the default settings of a destination. Some CLI commands print these defaults. If the
// defaults were in api/webhook/delivery, those commands and their tests would have to import that package, and would link
// the code of a whole node.
package deliverydefaults

import "time"

// Concurrency is how many attempts run at once.
const Concurrency = 4

// Delays are the delays before the second and later attempts: ten attempts within three and a half days
// (Standard Webhooks, "Deliverability and reliability").
var Delays = []time.Duration{
	5 * time.Second, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour, 5 * time.Hour,
	10 * time.Hour, 14 * time.Hour, 20 * time.Hour, 24 * time.Hour,
}

// DelaySeconds returns Delays in seconds.
func DelaySeconds() (seconds []int64) {
	for _, d := range Delays {
		seconds = append(seconds, int64(d/time.Second))
	}
	return seconds
}
