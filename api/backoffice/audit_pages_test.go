package backoffice_test

import (
	"encoding/csv"
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// alteredAudit is a node whose second audit entry names another actor.
type alteredAudit struct{ apitest.Node }

func (n alteredAudit) AuditLog(after uint64, limit int) ([]fsm.AuditEntry, uint64) {
	entries, total := n.Node.AuditLog(after, limit)
	for i := range entries {
		if entries[i].Seq == 2 {
			entries[i].By.Name = "somebody else"
		}
	}
	return entries, total
}

func TestAuditPageFindsAnAlteredEntry(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	s.Attach(alteredAudit{n})
	b := apitest.SignedIn(t, s, fakenode.AdminToken)
	b.Want(b.Send("GET", "/backoffice/audit", nil), 200, "Entry 2 was altered")
}

func TestAuditPage(t *testing.T) {
	t.Parallel()
	const path = "/backoffice/audit"
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	apitest.Call(t, s, "PATCH", "/v1/admin/tenants/demo", `{"status":"suspended"}`, apitest.AsAdmin)
	apitest.Call(t, s, "PATCH", "/v1/admin/tenants/demo", `{"status":"active"}`, apitest.AsAdmin)
	n.Apply(fsm.CreateTenant{PublicID: "ten_2", Slug: "other", Name: "=1+1"})
	b := apitest.SignedIn(t, s, fakenode.AdminToken)
	w := b.Send("GET", path, nil)
	b.Want(w, 200, "5 changes in total. The hash chain is intact.", "Today", "Suspended tenant <b>demo</b>", "admin token", "Created key <b>key_1</b>", "of demo", "192.0.2.1")
	if body := w.Body.String(); strings.Index(body, "Created tenant <b>other") > strings.Index(body, "Suspended tenant") {
		t.Error("the newest is not the first")
	}
	w = b.Send("GET", path+"?tenant=demo&who=admin", nil)
	if b.Want(w, 200, "Suspended tenant", "/backoffice/audit.csv?tenant=demo&amp;who=admin"); strings.Contains(w.Body.String(), "Created") {
		t.Errorf("the filters do not count: %s", w.Body)
	}
	b.Want(b.Send("GET", path+"?who=nobody", nil), 200, "No entries match these filters.")

	for i := range 1_100 {
		n.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "gold", MonthlyClaims: int64(i + 1)}})
	}
	b.Want(b.Send("GET", path, nil), 200, "Changed plan <b>gold</b>", "monthlyClaims: 1099 → 1100", "before=1056")
	b.Want(b.Send("GET", path+"?before=7", nil), 200, "Created plan <b>gold</b>", "Suspended tenant")
	w = b.Send("GET", path+".csv", nil)
	lines, err := csv.NewReader(w.Body).ReadAll()
	if assert.NoError(t, "reading the CSV", err) && assert.Equal(t, "lines", len(lines), 1_106) {
		assert.Equal(t, "first entry", lines[1][0], "1105")
		assert.Equal(t, "last entry", lines[1_105][0], "1")
	}
	assert.Equal(t, "Content-Type", w.Header().Get("Content-Type"), "text/csv; charset=utf-8")
	if w := b.Send("GET", path+".csv?tenant=other", nil); !strings.Contains(w.Body.String(), fmt.Sprintf("%s,%s", "tenant.create", "ten_2")) {
		t.Errorf("%s", w.Body)
	}
	tenant := apitest.SignedIn(t, s, key)
	for _, page := range []string{path, path + ".csv"} {
		tenant.Want(tenant.Send("GET", page, nil), 404, "Not found")
	}
}
