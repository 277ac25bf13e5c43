// Command bench compares Syllecta with the systems that people take for the same work: acquiring a lock by creating a
// key that must not exist yet, and saving a result under it.
//
//	cd test/bench && go run . -work job
//
// Every peer runs on loopback with settings that survive a power loss, in temporary directories on a real disk. All are
// up at once, and the load moves from one to the next. A round gives each of them one turn. Ratios compare turns of the
// same round. README.md has the method and the settings, and docs/PERFORMANCE.md says what is not measured.
//
// It is a module of its own, so that the product depends on none of its peers.
package main
