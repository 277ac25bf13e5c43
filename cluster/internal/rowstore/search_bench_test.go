package rowstore_test

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"testing"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/fsm"
)

// BenchmarkSearch pages through a search of all scopes, among a million results in 1,000 scopes with 20 principals each.
func BenchmarkSearch(b *testing.B) {
	db, err := rowstore.Open(b.TempDir(), rowstore.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = db.Close() })
	m := backlogMachine{fsm.New(fsm.Config{HashSeed: maphash.MakeSeed(), Disk: db}), b}
	m.apply(backlogStartMs, fsm.TenantCreated, fsm.CreateTenant{PublicID: "ten_1", Slug: "shop", Name: "Shop"})
	saves := make([]fsm.Command, 500)
	for range 2_000 {
		for i := range saves {
			key := fmt.Sprintf("%032x:%016x%016x", rand.N(20), rand.Uint64(), rand.Uint64())
			id := fsm.RecordID{Tenant: 1, Scope: fmt.Sprint("s", rand.N(1_000)), Key: key}
			saves[i] = fsm.Complete{ID: id, Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: dayMs}
		}
		m.apply(0, fsm.Stored, saves...)
	}
	log := m.RecordLog()
	defer log.Close()
	for name, filter := range map[string]fsm.KeyFilter{"key": {Key: "absent"}, "idempotencyKey": {IdempotencyKey: "8absent"}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				q := fsm.RecordQuery{Tenant: 1, KeyFilter: filter, Limit: 100}
				for more := true; more; {
					_, q.After, more = log.List(q, 0)
				}
			}
		})
	}
}
