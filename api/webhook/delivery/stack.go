package delivery

// attemptStackBytes is roughly how much stack a delivery attempt needs. Most of that is for reading the event from the
// store.
const attemptStackBytes = 12 << 10

// growStack enlarges the stack of a new goroutine in one step, while that stack is nearly empty. Otherwise Go would double and
// copy the stack several times in the middle of each attempt, which costs a tenth of a delivery's CPU time.
//
//go:noinline
func growStack() {
	var frame [attemptStackBytes]byte
	keepFrame(frame[:])
}

// keepFrame keeps the compiler from removing the array that growStack puts on the stack.
//
//go:noinline
func keepFrame([]byte) {}
