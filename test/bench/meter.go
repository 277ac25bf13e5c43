package main

import (
	"errors"
	"os"
	"time"
)

// meter reads how much CPU time has been used so far, and by whom.
type meter struct {
	servers []int // the measured servers, whose descendants count too
	idle    []int // the servers of the other systems, which are not being measured now
	workers []int // other processes that run clients; this process always counts as well
}

// reading is the total CPU time that was used up to the moment in the field at.
type reading struct {
	at                                        time.Time
	servers, idle, generator, kernel, machine time.Duration
}

// usage is the CPU time used over a span of time, in cores, which are CPU seconds per second. The field kernel covers the
// kernel's threads, which mostly write the servers' data. The field others covers all remaining processes.
type usage struct{ servers, idle, generator, kernel, others float64 }

func (m *meter) read() (reading, error) {
	r := reading{at: time.Now()}
	all, err := readProcesses()
	if err != nil {
		return reading{}, err
	}
	r.servers = all.used(m.servers)
	r.idle = all.used(m.idle)
	r.generator = all[os.Getpid()].own + all.used(m.workers)
	for _, pid := range all.trees([]int{kernelThreads}) {
		r.kernel += all[pid].own
	}
	r.machine, err = readMachine()
	return r, err
}

// start begins a measurement, and the returned function ends it. No load may run during either call, because reading the CPU
// times would then have to wait for a core that the workers occupy.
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
	servers := r.servers - before.servers
	idle := r.idle - before.idle
	generator := r.generator - before.generator
	// The difference can be negative, because a kernel thread that has ended since the earlier reading is missing from the
	// later sum.
	kernel := max(0, r.kernel-before.kernel)
	// The kernel counts the time of processes exactly, but that of the machine in ticks. So the remainder may be slightly
	// negative.
	others := max(0, r.machine-before.machine-servers-idle-generator-kernel)
	return usage{cores(servers), cores(idle), cores(generator), cores(kernel), cores(others)}
}
