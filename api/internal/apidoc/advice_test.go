package apidoc

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/problem"
)

func TestEachErrorCodeHasItsOwnAdvice(t *testing.T) {
	t.Parallel()
	codeByAdvice := make(map[string]string)
	for _, kind := range problem.Kinds {
		advice := adviceByCode[kind.Code]
		if advice == "" {
			t.Errorf("%s has no advice", kind.Code)
			continue
		}
		if other, taken := codeByAdvice[advice]; taken {
			t.Errorf("%s has the same advice as %s: %s", kind.Code, other, advice)
		}
		codeByAdvice[advice] = kind.Code
	}
	if len(adviceByCode) != len(problem.Kinds) {
		t.Errorf("there is advice for %d codes, want %d", len(adviceByCode), len(problem.Kinds))
	}
}
