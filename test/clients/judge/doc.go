// Package judge is the checker of the clients. It drives all clients, their middleware and the proxy through random faults, and
// checks the rules of docs/reference/idempotency.md. It needs the packages that the tests in the parent directory need.
//
//	go -C test/clients test ./judge -v                           # one run with a new seed
//	go -C test/clients test ./judge -v -seed=7 -subjects=proxy   # the choices of that run, for one subject
//
// A subject is the client or middleware under test. It runs as two processes, which use the same idempotency keys. Each process
// reaches the three nodes through a test proxy of its own, which is called its gateway. The gateway injects network faults, and
// records every grant, renewal, save and release. The subjects handle payment orders. The work for an order is a call to a
// simulated bank, which records every charge. The rules are checked only against this recorded history and the final records.
//
// The process "a" is configured with two server addresses and a short lease. The process "b" is configured with the address of
// one load balancer, which uses TLS and HTTP/2, and with a long lease. An episode is one fault together with the orders that run
// into it. Each process goes through its episodes in a sequence that the seed chooses, while other orders arrive and the cluster
// fails. The same seed repeats the choices of a run, but not its timing.
//
// Only calm time counts towards the time limits in the rules. Calm time is the time in which no fault, slow cluster or stalled
// machine was seen.
//
// The checks excuse what no client can prevent: a pause between its check and the work, and a charge that outlives its
// lease. If the lookup checks the time, that charge is excused only if the work began when the cluster was told.
//
// The checker also requires progress. After the last fault, the customer of each unpaid order keeps trying, and must get a
// receipt within the lease, the search lag and ten seconds. Some customers of the lookup recipe never retry, so a periodic
// job must book their payments. A run also fails if one of its faults did not happen.
//
// # Workers
//
// The subjects run inside the programs in the directory workers, which have two modes. With the argument "once", a worker reads
// a job from each line of its input, and passes it to the client's function `once`. Instead of "once", the Python worker also
// accepts "asyncio", and the Go worker accepts "command" followed by a binary. With the argument "serve" and the name of a
// framework, a worker runs a server with the middleware, and gets each job in the header X-Job.
//
// A job with the field "withKeys" keeps the order's open attempt in the record. The field "fingerprint" is then the call's
// own attempt, and the worker appends the attempt that it sends to the bank's URL, as the idempotency key.
//
// A job with the field "books" runs the booking step of docs/idempotency/reconcile.md instead of `once`. The worker looks the order up
// at the bank, and prints nothing unless it finds a charge.
//
// Workers print lines of JSON with the fields "event", "call" and "at". The field "at" is the wall clock in milliseconds. These
// are the events:
//
//	ready        the worker accepts jobs; if it runs a server, the field "value" is the server's URL
//	reconciling  the reconcile callback, which looks for an earlier charge, has started; the line includes the fence
//	began        the work or the handler has started; the line includes the fence if that is known
//	finished     the work has its result, or the handler has written its whole response
//	returned     the function `once` has returned; "value" is its return value
//	failed       the function `once` has failed; "value" is the error's code or message
//	booked       the booking step has marked the order as paid; "value" is the receipt
//
// Workers read the client's timeout from the environment variable JUDGE_TIMEOUT_MS, and the middleware's lease from
// JUDGE_LEASE_MS. The middleware, the proxy and the command keep their defaults for failures, and `once` gets a list of safe
// errors only if the job asks for one.
package judge
