package apply

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"
)

// A path names a value in a file, such as tenants[0].sources[1].secrets[0].

var indexes = regexp.MustCompile(`\[\d+\]`)

// join appends a name to a path. It shortens a long name, because the path of every value below it repeats the name.
func join(path, name string) string { return strings.TrimPrefix(path+"."+clip(name), ".") }

func index(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }

// line returns the line of a path. For a path that is not in the file, it returns the line of the nearest enclosing value.
func (f *File) line(path string) int {
	for path != "" {
		if line, ok := f.lines[path]; ok {
			return line
		}
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
	return 1
}

// maxPathBytes exceeds the length of every path in a valid file. It limits the memory that a file with deeply nested values
// takes.
const maxPathBytes = 512

// lineFinder finds the line of each path. It walks the syntax tree, because the TOML library keeps no positions with decoded
// values.
type lineFinder struct {
	ends   []int          // the offsets of the ends of lines
	tables map[string]int // how many tables each list has so far
	lines  map[string]int
}

// linesOf returns the line of each path in a valid TOML text.
func linesOf(text []byte) map[string]int {
	l := lineFinder{tables: make(map[string]int), lines: make(map[string]int)}
	for offset, c := range text {
		if c == '\n' {
			l.ends = append(l.ends, offset)
		}
	}
	var parser unstable.Parser
	parser.Reset(text)
	table := ""
	for parser.NextExpression() {
		switch e := parser.Expression(); e.Kind {
		case unstable.Table, unstable.ArrayTable:
			table = l.key("", e)
		case unstable.KeyValue:
			l.value(l.key(table, e), e.Value())
		}
	}
	return l.lines
}

func (l *lineFinder) note(path string, n *unstable.Node) {
	if _, known := l.lines[path]; !known && n.Raw.Length > 0 {
		before, _ := slices.BinarySearch(l.ends, int(n.Raw.Offset))
		l.lines[path] = before + 1
	}
}

// key records the line of each dot-separated part of an expression's key, and returns the key's path. If a part names a list
// of tables, it refers to the latest table of that list.
func (l *lineFinder) key(path string, e *unstable.Node) string {
	for parts := e.Key(); parts.Next() && len(path) < maxPathBytes; {
		path = join(path, string(parts.Node().Data))
		l.note(path, parts.Node())
		if e.Kind == unstable.ArrayTable && parts.IsLast() {
			l.tables[path]++
		}
		if n := l.tables[path]; n > 0 {
			path = index(path, n-1)
			l.note(path, parts.Node())
		}
	}
	return path
}

func (l *lineFinder) value(path string, v *unstable.Node) {
	l.note(path, v)
	children := v.Children()
	for i := 0; children.Next() && len(path) < maxPathBytes; i++ {
		child := children.Node()
		if v.Kind == unstable.InlineTable {
			l.value(l.key(path, child), child.Value())
		} else {
			l.value(index(path, i), child)
		}
	}
}
