package fsm

import "github.com/syllecta/syllecta/fsm/store"

// maxPreviewExamples is how many keys a DeletionPreview shows.
const maxPreviewExamples = 10

// DeletionPreview counts the items that a DeleteRecords command would delete, and the locks that it would keep. Each call of
// PreviewLocks or Preview counts a limited number of items. The fields `lock` and `records` are the cursors at which the
// next call continues.
type DeletionPreview struct {
	Of                        DeleteRecords
	Records, Locks, KeptLocks int64
	Examples                  []string // keys that would be deleted

	lock    LockCursor
	records *store.NameWalk
}

func (p *DeletionPreview) note(count *int64, key string) {
	*count++
	if len(p.Examples) < maxPreviewExamples {
		p.Examples = append(p.Examples, key)
	}
}

// PreviewLocks adds the next group of locks to the counts in p, as those locks are at nowMs. Several calls may run at once.
func (m *Machine) PreviewLocks(p *DeletionPreview, nowMs int64) (more bool) {
	x := Deletion{Scope: p.Of.Scope, Prefix: p.Of.Prefix, startedMs: max(nowMs, m.clockMs)}
	p.lock, more = m.locks.Scan(p.Of.Tenant, p.lock, func(l *store.Lock) bool {
		switch id, _ := l.ID(); {
		case !x.covers(id.Scope, id.Key) || l.Expired(x.startedMs):
		case x.takes(l):
			p.note(&p.Locks, id.Key)
		default:
			p.KeptLocks++
		}
		return true
	})
	return more
}

// Preview adds the next group of completed records to the counts in p. If the disk fails, it panics with a store.Failure.
func (l RecordLog) Preview(p *DeletionPreview, nowMs int64) (more bool) {
	if p.records == nil {
		p.records = new(store.NewNameWalk(l.rows, p.Of.Tenant, p.Of.Scope, p.Of.Prefix))
	}
	p.records.Next(l.rows, maxSearchedRows, func(_, key []byte, expiresAtMs int64) bool {
		if expiresAtMs > max(nowMs, l.clockMs) {
			p.note(&p.Records, string(key))
		}
		return true
	})
	return !p.records.Ended()
}
