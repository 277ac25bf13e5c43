package apply

import (
	"bytes"

	"github.com/pelletier/go-toml/v2/unstable"
)

// maxKeySteps limits how many comparisons of TOML keys the decoding of a file may need. A file reaches the limit if the
// description of one tenant has about 46,000 TOML keys. So even a tenant with the largest allowed number of destinations can
// have 46 keys for each destination.
const maxKeySteps = 1 << 30

// lineOfExcess checks whether a text has too many keys to be decoded in reasonable time. It returns the line at which the text
// exceeds maxKeySteps, or 0 if the text is small enough.
//
// The TOML library remembers the keys that it has decoded, and compares each new key with all of them. In an array of tables,
// it forgets the keys of one table only when the next table begins. lineOfExcess counts these comparisons without making them.
func lineOfExcess(text []byte) int {
	var remembered, steps int64
	// count adds the comparisons for the keys in n to `steps`. The parameter `outside` is the number of remembered keys with
	// which the keys in n are not compared.
	var count func(n *unstable.Node, outside int64)
	count = func(n *unstable.Node, outside int64) {
		switch n.Kind {
		case unstable.Key:
			steps += remembered - outside
			remembered++
		case unstable.InlineTable, unstable.Array: // Their keys are compared only with each other.
			remembered++
			outside = remembered
		}
		for children := n.Children(); children.Next(); {
			count(children.Node(), outside)
		}
	}

	top := ""                   // the first part of the current table's name
	under := map[string]int64{} // the number of remembered keys for each value of top
	var parser unstable.Parser
	parser.Reset(text)
	for parser.NextExpression() {
		e := parser.Expression()
		key := e.Key()
		key.Next()
		if e.Kind != unstable.KeyValue {
			top = "[" + clip(string(key.Node().Data))
		}
		if e.Kind == unstable.ArrayTable && key.IsLast() {
			remembered -= under[top]
			under[top] = 0
		}
		before := remembered
		count(e, 0)
		if steps > maxKeySteps {
			return 1 + bytes.Count(text[:key.Node().Raw.Offset], []byte("\n"))
		}
		under[top] += remembered - before
	}
	return 0
}
