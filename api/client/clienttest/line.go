package clienttest

import "slices"

// place is a claim's place in the line. As on a node, waiting claims see a change in order of arrival. That order decides
// which of them gets a lapsed lock, and which ones find the key blocked.
type place struct {
	seen chan struct{} // the value of server.changed when the claim last checked its record
}

func (s *server) joinLine() *place {
	p := new(place)
	s.line = append(s.line, p)
	return p
}

func (s *server) leaveLine(p *place) {
	s.line = slices.DeleteFunc(s.line, func(other *place) bool { return other == p })
	s.turn.Broadcast()
}

// awaitTurn releases s.mu until all earlier claims have seen the latest change. The caller must then check its record.
func (s *server) awaitTurn(p *place) {
	isBehind := func(earlier *place) bool { return earlier.seen != s.changed }
	for slices.ContainsFunc(s.line[:slices.Index(s.line, p)], isBehind) {
		s.turn.Wait()
	}
	p.seen = s.changed
	s.turn.Broadcast()
}
