package fsm

// sourceSum holds totals over some sources of a tenant. It counts their unsettled events, which are the events that are
// neither delivered nor ignored.
type sourceSum struct {
	count, bytes         int64
	mostCount, mostBytes int64    // the largest values of a single source
	largest              SourceID // the oldest source that has mostBytes; 0 if mostBytes is 0
	// sharers is the number of sources that share the tenant's limits. These are all its sources, except the one through
	// which the cluster sends its own warnings.
	sharers int
}

func (a sourceSum) plus(b sourceSum) sourceSum {
	winsTie := b.mostBytes == a.mostBytes && b.largest < a.largest
	if b.mostBytes > a.mostBytes || winsTie {
		a.mostBytes = b.mostBytes
		a.largest = b.largest
	}
	a.count += b.count
	a.bytes += b.bytes
	a.mostCount = max(a.mostCount, b.mostCount)
	return a
}

func (s *eventStore) sumOf(id SourceID) sourceSum {
	t := s.sources[id]
	sum := sourceSum{count: t.count(), bytes: t.bytes, mostCount: t.count()}
	if t.bytes > 0 {
		sum.mostBytes = t.bytes
		sum.largest = id
	}
	return sum
}

// sumOthers returns the totals over the given sources, leaving out the source with that id. Several calls may run at once.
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

// sourceRanks computes the same sums as sumOthers, in logarithmic time. That matters because a webhook becomes one event for
// each destination that it goes to, and each of those events needs the sum three times. A tenant may have a thousand
// destinations, and each destination counts as a source here.
//
// sourceRanks is a segment tree, which is stored in the slice `nodes`. The second half of the slice has one element for each
// source. In the first half, each element i > 0 is the sum of the elements 2i and 2i+1.
type sourceRanks struct {
	nodes   []sourceSum
	leaves  map[SourceID]int // the index of each source in nodes
	sharers int
}

// rankedTenants caches the sourceRanks of tenants. The cache is valid for one version of the Directory, and is discarded
// when the Directory is replaced.
type rankedTenants struct {
	directory *Directory
	byTenant  map[TenantID]*sourceRanks
}

// ranks returns the sourceRanks of a tenant. It may write to the cache, so it may be called only while a command is applied,
// and not by concurrent reads.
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
		r.nodes[n+i] = s.sumOf(source.ID)
		r.leaves[source.ID] = n + i
	}
	for i := n - 1; i > 0; i-- {
		r.nodes[i] = r.nodes[2*i].plus(r.nodes[2*i+1])
	}
	s.ranked.byTenant[tenant] = r
	return r
}

// rerank updates the cached ranks after the totals of an event's source have changed.
func (s *eventStore) rerank(e *Event) {
	r := s.ranked.byTenant[e.Tenant]
	if r == nil || r.leaves[e.Source] == 0 {
		return
	}
	leaf := r.leaves[e.Source]
	r.nodes[leaf] = s.sumOf(e.Source)
	for i := leaf; i > 1; i /= 2 {
		r.nodes[i/2] = r.nodes[i].plus(r.nodes[i^1]) // i^1 is the sibling of i
	}
}

// others adds up all sources except id.
func (r *sourceRanks) others(id SourceID) (sum sourceSum) {
	i, ranked := r.leaves[id]
	if !ranked {
		sum = r.nodes[1]
	}
	for ; i > 1; i /= 2 {
		sum = sum.plus(r.nodes[i^1])
	}
	sum.sharers = r.sharers
	return sum
}
