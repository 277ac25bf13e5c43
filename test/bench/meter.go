package main

import (
	"errors"
	"os"
	"time"
)

// meter reads how much CPU time has been used so far, and by whom.
type meter struct {
	servers []int // processes whose whole trees serve
	idle    []int // those of the systems that wait for their turn
	workers []int // processes that run clients, beside this one
}

// reading is CPU time used until a moment.
type reading struct {
	at                                        time.Time
	servers, idle, generator, kernel, machine time.Duration
}

// usage is CPU used over a span of time, in cores: seconds per second. The kernel's is that of its threads, most of
// which write what the servers want written; others are all other processes.
type usage struct{ servers, idle, generator, kernel, others float64 }

func (m *meter) read() (reading, error) {
	r := reading{at: time.Now()}
	all, err := readProcesses()
	if err != nil {
		return reading{}, err
	}
	r.servers, r.idle, r.generator = all.used(m.servers), all.used(m.idle), all[os.Getpid()].own+all.used(m.workers)
	for _, pid := range all.trees([]int{kernelThreads}) {
		r.kernel += all[pid].own
	}
	r.machine, err = readMachine()
	return r, err
}

// start begins a measured time, and stop ends it. No load may run during either: the reading would queue behind the workers.
func (m *meter) start() (stop func() (time.Duration, usage, error)) {
	from, fromErr := m.read()
	from.at = time.Now()
	return func() (time.Duration, usage, error) {
		to, err := m.read()
		return to.at.Sub(from.at), to.since(from), errors.Join(fromErr, err)
	}
}

// since returns what was used between two readings.
func (r reading) since(before reading) usage {
	seconds := r.at.Sub(before.at).Seconds()
	cores := func(d time.Duration) float64 { return d.Seconds() / seconds }
	servers, idle, generator := r.servers-before.servers, r.idle-before.idle, r.generator-before.generator
	// Threads of the kernel come and go.
	kernel := max(0, r.kernel-before.kernel)
	// The kernel counts processes exactly and the machine by ticks: the rest may come out a little below nothing.
	others := max(0, r.machine-before.machine-servers-idle-generator-kernel)
	return usage{cores(servers), cores(idle), cores(generator), cores(kernel), cores(others)}
}
