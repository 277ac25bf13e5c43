// Package judge drives all clients, their middleware and the proxy through random faults, and checks the rules of
// docs/CLIENTS.md. It needs the packages that the tests in the parent directory need.
//
//	go -C test/clients test ./judge -v                           # one run with a new seed
//	go -C test/clients test ./judge -v -seed=7 -subjects=proxy   # the choices of that run, for one subject
//	go -C test/clients test ./judge -v -clients=50d1910          # the clients of a release, with their real timeouts
//
// A subject is a client or a middleware. It runs as two processes, which share the subject's keys. Each process reaches the three
// nodes through a gateway of its own, which makes the faults of the network and notes every grant, renewal, save and release. The
// work of an order is a call to the bank, which notes every charge. The rules read only this history and the final records.
//
// The process "a" has a list of two addresses and a short lease. The process "b" has one balancer, with TLS and HTTP/2, and a
// long lease. Each goes through its episodes in an order that the seed chooses, while other orders arrive and the cluster fails.
// The seed repeats the choices of a run, but not its timing.
//
// # Workers
//
// The programs in workers take the argument "once" (Python also "asyncio", Go also "command" and a binary), or "serve" and a
// framework. With "once" they read a job from each line of their input. With "serve" they get it in the header X-Job, behind the
// middleware. They print lines of JSON with the fields event, call and at, which is the wall clock in milliseconds:
//
//	ready        the worker takes jobs; value is the URL of a server
//	reconciling  the first instruction of reconcile, with the fence
//	began        the first instruction of the work or the handler, with the fence if it is known
//	finished     the work has its result, or the handler has written its whole response
//	returned     once has returned value
//	failed       once has failed; value is the code or the message
//
// They read the variables JUDGE_TIMEOUT_MS, the client's timeout, and JUDGE_LEASE_MS, the middleware's lease.
// JUDGE_OPTIONS has the options for failures, which manual.go reads from the examples of the manual.
package judge
