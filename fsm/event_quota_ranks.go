package fsm

// sourceSum adds up the unsettled events of some sources of a tenant.
type sourceSum struct {
	count, bytes         int64
	mostCount, mostBytes int64    // of one source
	largest              SourceID // the oldest source with mostBytes; 0 if that is 0
	sharers              int      // sources of the tenant, without that of its warnings
}

func (a sourceSum) plus(b sourceSum) sourceSum {
	if b.mostBytes > a.mostBytes || b.mostBytes == a.mostBytes && b.largest < a.largest {
		a.mostBytes, a.largest = b.mostBytes, b.largest
	}
	a.count, a.bytes, a.mostCount = a.count+b.count, a.bytes+b.bytes, max(a.mostCount, b.mostCount)
	return a
}

func (s *eventStore) sumOf(id SourceID) sourceSum {
	t := s.sources[id]
	sum := sourceSum{count: t.count(), bytes: t.bytes, mostCount: t.count()}
	if t.bytes > 0 {
		sum.mostBytes, sum.largest = t.bytes, id
	}
	return sum
}

// sumOthers adds up a tenant's sources without one. Several calls may run at once.
func (s *eventStore) sumOthers(sources []*Source, id SourceID) (sum sourceSum) {
	for _, other := range sources {
		if other.ID != id {
			sum = sum.plus(s.sumOf(other.ID))
		}
	}
	sum.sharers = countSharers(sources)
	return sum
}

func countSharers(sources []*Source) (n int) {
	for _, s := range sources {
		if s.Provider != OwnProvider {
			n++
		}
	}
	return n
}

// sourceRanks answers like sumOthers, in logarithmic time. Each copy of a webhook asks three times, and a tenant may have a thousand
// destinations. It is a segment tree: node i is the sum of the nodes 2i and 2i+1, and the second half of the nodes are the sources.
type sourceRanks struct {
	nodes   []sourceSum
	places  map[SourceID]int
	sharers int
}

// rankedTenants has the ranks of the tenants whose commands have needed them since the directory last changed.
type rankedTenants struct {
	directory *Directory
	byTenant  map[TenantID]*sourceRanks
}

// ranks returns those of a tenant. It may build them, so only commands may call it.
func (s *eventStore) ranks(d *Directory, tenant TenantID) *sourceRanks {
	if s.ranked.directory != d {
		s.ranked = rankedTenants{d, make(map[TenantID]*sourceRanks)}
	}
	if r := s.ranked.byTenant[tenant]; r != nil {
		return r
	}
	sources := d.Sources(tenant)
	n := len(sources)
	r := &sourceRanks{make([]sourceSum, max(2, 2*n)), make(map[SourceID]int, n), countSharers(sources)}
	for i, source := range sources {
		r.nodes[n+i], r.places[source.ID] = s.sumOf(source.ID), n+i
	}
	for i := n - 1; i > 0; i-- {
		r.nodes[i] = r.nodes[2*i].plus(r.nodes[2*i+1])
	}
	s.ranked.byTenant[tenant] = r
	return r
}

// rerank follows a change of the totals of an event's source.
func (s *eventStore) rerank(e *Event) {
	r := s.ranked.byTenant[e.Tenant]
	if r == nil || r.places[e.Source] == 0 {
		return
	}
	i := r.places[e.Source]
	for r.nodes[i] = s.sumOf(e.Source); i > 1; i /= 2 {
		r.nodes[i/2] = r.nodes[i].plus(r.nodes[i^1])
	}
}

// others adds up the sources without one.
func (r *sourceRanks) others(id SourceID) (sum sourceSum) {
	i, ranked := r.places[id]
	if !ranked {
		sum = r.nodes[1]
	}
	for ; i > 1; i /= 2 {
		sum = sum.plus(r.nodes[i^1])
	}
	sum.sharers = r.sharers
	return sum
}
