// Package requests sends good, bad and competing requests to real processes, by plain HTTP, the Go client and syllecta once.
package requests
