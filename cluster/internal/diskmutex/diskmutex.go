// Package diskmutex provides a mutex that may be held across disk writes.
//
// The simulation tests run in virtual time, and a simulated disk write may have to wait for that time to advance. Virtual
// time stands still while a goroutine waits for a sync.Mutex, so the holder's write would never end. It does advance while a
// goroutine waits for a channel, so this mutex is built on a channel.
package diskmutex

import "sync"

// Mutex is a mutex that is granted to its waiters in order of arrival. The zero value is unlocked.
type Mutex struct {
	once sync.Once     // creates held
	held chan struct{} // has one slot, which is full while the mutex is locked
}

// Take locks the mutex until release is called.
func (m *Mutex) Take() (release func()) {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
	return func() { <-m.held }
}
