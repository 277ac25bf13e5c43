// Package requests sends valid, invalid and competing requests to real server processes. It sends them with plain HTTP, with
// the Go client, and with the command `syllecta once`.
package requests
