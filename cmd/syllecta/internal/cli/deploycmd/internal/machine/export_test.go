package machine

import "github.com/syllecta/syllecta/cmd/syllecta/internal/service"

// Planned returns the names of the files that a bundle would write, and how many differing secrets it would keep.
func Planned(svc *service.Service, b Bundle, stage string) (written []string, kept int, err error) {
	p, err := newPlan(svc, b, stage)
	if err != nil {
		return nil, 0, err
	}
	for _, w := range p.writes {
		written = append(written, w.name)
	}
	return written, len(p.kept), nil
}
