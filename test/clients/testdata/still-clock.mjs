// Loads the client with a clock that stands still, as js/overload.test.ts does. The copies of that suite before 0.14.0 script only
// the global clock. On a busy machine, the client would pause in real time, and the scripted clock would run far ahead meanwhile.
const realNow = performance.now
performance.now = () => 0
await import("syllecta")
performance.now = realNow
