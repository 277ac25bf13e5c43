// Package redis is the Redis-compatible endpoint. It speaks enough of the Redis protocol to serve the libraries that implement locks
// on Redis. It stores no values and runs no scripts. docs/idempotency/redis-locks.md lists the commands and libraries that work.
//
// # Request path
//
//	conn.serve             reads the available input, and writes all its replies at once (listener.go)
//	parseCommand           finds the next complete command, within limits (protocol.go)
//	conn.execute           replies directly, or queues an operation on a lock (commands.go, scripts.go)
//	conn.applyQueued       applies the queued operations in batches, and replies in order (locks.go)
//	api.LockSession.Apply  checks the API key and the limits, and commits a batch or forwards it to the leader
//
// Each connection has one goroutine, which reads nothing while it works or writes. So a client that sends too fast, or never
// reads, delays only itself.
//
// # Scripts
//
// Libraries release and extend locks by small Lua scripts. script_table.go maps the hash of each known script to the operation
// that it stands for. No Lua runs, so there is no sandbox that a script could escape.
package redis
