//go:build machines

package manual

func settleRecords(s *site) {
	s.t.Helper()
	const record = asAdmin + `record() {
		curl -fsS --cacert tls/ca.pem -H "Authorization: Bearer $(cat api-key)" -X "$1" https://node1:4000/v1/record -d "{\"scope\":\"orders\",$2}"
	}
	`
	s.sh(operator, record+`record PUT '"key":"order-2996","status":402,"body":{"status":"declined"}'
		for n in 7 8 9; do record POST '"key":"order-299'$n'","owner":"web-1","lockMs":1000'; done`)
	s.await("node1", "syllecta record list --tenant shop | grep -c order-299 | grep -x 3")
	token := firstOf(s, `"token":"\w+"`, s.sh(operator, record+`record POST '"key":"order-2997","owner":"b41d77c3"'`))
	s.sh(operator, record+`record PUT '"key":"order-2997","status":201,"body":{"status":"paid"},`+token+`'`)

	p := openTask(s, "records.md")
	p.runUntil("Release many locks at once")
	s.sh(operator, record+`record POST '"key":"order-3001","atMostOnce":true,"lockMs":1000'`)
	s.await("node1", "syllecta record list --tenant shop | grep order-3001")
	p.putIn(`"2026-12-27 04:00"`, "1h").putIn(`"2026-12-27 04:10"`, "now").putIn("record release", "record release --yes")
	p.runUntil("Delete a key so the job runs again")
	s.sh(operator, record+`record POST '"key":"order-3001"' | grep '"takeover":false'
		record DELETE '"key":"order-3001"'`) // the page about backups shows one lock
	s.sh(operator, record+`record POST '"key":"order-2998"' | grep '"body":{"status":"paid"}'
		record POST '"key":"order-2999"' | grep '"takeover":false'
		syllecta record complete orders order-3000 --tenant shop --if-state absent
		syllecta record delete orders order-3000 --tenant shop --if-state completed`)
	p.run()
}
