package apply

import (
	"bytes"

	"github.com/pelletier/go-toml/v2/unstable"
)

// maxKeySteps is reached by about 46,000 keys in one tenant, which is 46 for each destination that a tenant can have.
const maxKeySteps = 1 << 30

// lineOfExcess returns the line at which a text has too many keys to decode, or 0. The TOML library compares each key with all that it
// remembers, and forgets those of a table only when the next table of that list begins. So lineOfExcess counts these comparisons.
func lineOfExcess(text []byte) int {
	var remembered, steps int64
	var count func(n *unstable.Node, outside int64)
	count = func(n *unstable.Node, outside int64) {
		switch n.Kind {
		case unstable.Key:
			steps += remembered - outside
			remembered++
		case unstable.InlineTable, unstable.Array: // their keys are compared only with each other
			remembered++
			outside = remembered
		}
		for children := n.Children(); children.Next(); {
			count(children.Node(), outside)
		}
	}
	var parser unstable.Parser
	parser.Reset(text)
	for top, under := "", map[string]int64{}; parser.NextExpression(); {
		e := parser.Expression()
		key := e.Key()
		if key.Next(); e.Kind != unstable.KeyValue {
			top = "[" + clip(string(key.Node().Data))
		}
		if e.Kind == unstable.ArrayTable && key.IsLast() {
			remembered, under[top] = remembered-under[top], 0
		}
		before := remembered
		if count(e, 0); steps > maxKeySteps {
			return 1 + bytes.Count(text[:key.Node().Raw.Offset], []byte("\n"))
		}
		under[top] += remembered - before
	}
	return 0
}
