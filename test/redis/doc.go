// Package redis tests the Redis-compatible endpoint with unmodified, published Redis lock libraries, and runs the same tests
// against Redis. It is a module of its own, so that the product does not depend on these libraries. A library that is not
// installed is skipped, with one line that says how to install it.
//
// Each library takes a lock, is rejected as a second holder, extends the lease if it can, and releases the lock. Then the
// holder's process is stopped for longer than its lease. The next caller must receive the lock when the lease expires, and
// the late release of the stopped holder must leave that lock alone.
//
//	go test . -run .                                  # all
//	go test . -run Libraries/redlock -write-scripts   # prints the rows that the script table lacks
//	go test . -run Failover -kills 100 -timeout 30m -v
//
// Each library has a row in the variable libraries, and each language has a driver program. A driver gets the library's name
// and a redis:// URL as arguments. It prints "ready", and exits when its standard input ends. Each line of that input is one
// call of the library. The line has an operation, a key (here "report") and a lease in milliseconds:
//
//	acquire report 5000   one attempt, without waiting
//	extend report 9000    of the lock that this driver acquired last for the key
//	release report 0      likewise
//
// The driver replies with one line: "true", "false", "done" if the library does not tell, or "error" and a message.
package redis
