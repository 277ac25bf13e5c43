// Package clients tests the clients of all languages against three real nodes, with third-party packages as they are published.
// It is a module of its own, so that the product depends on none of them. A language whose packages are not installed is skipped.
//
//	go test .                                  # all
//	go test . -run /python                     # of the common proofs, those of one language
//	go test . -run 'LeaderKills|TypeScript/failover' -kills 20 -keys 5000
//
// Each language has a row in languages, and three programs. All read SYLLECTA_SERVER and SYLLECTA_API_KEY, and exit at once when
// their standard input ends.
//
// # The worker
//
// Each line of its standard input starts one call of once, beside the calls that are still running:
//
//	{"scope":"s","key":"k","leaseMs":1000,"waitMs":60000,"atMostOnce":false,"fingerprint":"","work":"return","value":{"by":1}}
//
// The function first prints {"event":"ran","key":"k","fence":7}. Then work says what it does:
//
//	return   returns value
//	fail     fails with the message "declined"
//	final    fails with the message "declined", wrapped in Final
//	outlive  waits until the client tells it that the lock is lost, and returns value all the same
//	sleep    returns value after sleepMs, and fails if the lock is lost before
//	unkept   returns a value that cannot be encoded, which the worker prints as null
//	charge   posts to <bank>/charge?key=<key>, and returns the response's JSON; any status but 200 fails
//
// With "reconcile":true, the reconcile function prints {"event":"reconciled","key":"k"} and gets that URL: 200 is the result, 404
// says that nothing happened, and all else fails.
//
// When once returns, the worker prints {"event":"returned","key":"k","value":...} or {"event":"failed","key":"k","error":"..."}.
// The error is lock_lost, outcome_unknown, in_progress, fingerprint_mismatch or value_not_kept, or else the error's message. Lines
// are printed whole, and flushed.
//
// # The server
//
// There is one for each framework. It listens on a free port of 127.0.0.1, and prints its URL as the first line. It serves all
// methods on these paths and below them. The scope is "http", the principal is the header X-User, and the URL of the documentation
// is https://example.com/idempotency.
//
//	/plain     no other option
//	/required  Required
//	/wait      Wait of 60 s
//	/keep      KeepServerErrors
//	/open      FailOpen
//	/short     a lease of 2 s
//	/most      a lease of 2 s, and AtMostOnce
//	/named     AtMostOnce, and the ReleaseStatuses 408 and 502
//	/none      AtMostOnce, and empty ReleaseStatuses
//	/put       the methods PUT and DELETE
//
// All paths have the same handler. It reads the request's body (up to 4 MiB, of any Content-Type) and posts these bytes to the URL
// in the header X-Script. So the test counts the handler's runs, and can hold one. The test's response says how to respond:
//
//	{"status":201,"headers":[["content-type","text/plain"]],"body":"<base64>","stream":false,"throw":false}
//
// With stream, the handler sends the body as a stream: it flushes, and names no length. With throw, it panics or throws.
// The cases are in middleware.json. fingerprints.json has requests with the SHA-256 of their canonical form.
// fakes.json has the cases that hold the fakes of all three languages equal to a node.
//
// # The payer
//
// It runs the payment examples of the client's README through Stripe's SDK, against the mock at STRIPE_URL. Each line of its input
// starts one payment, and it prints a line when that ends:
//
//	{"example":"keys","order":"o","card":"o_visa"}
//	{"order":"o","result":"paid","detail":"pi_o_0"}
//
// payments_test.go lists the examples and the results.
package clients
