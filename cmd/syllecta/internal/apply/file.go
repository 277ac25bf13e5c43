package apply

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/tomlfile"
)

// MaxFileBytes limits the size of a file.
const MaxFileBytes = 1 << 20

// Fault is a mistake in a file. Its text never contains a secret.
type Fault struct {
	Line int
	Text string
}

// Faults are all mistakes that were found in a file, sorted by line.
type Faults []Fault

func (all Faults) Error() string {
	lines := make([]string, len(all))
	for i, f := range all {
		lines[i] = fmt.Sprintf("line %d: %s", f.Line, f.Text)
	}
	return strings.Join(lines, "\n")
}

// File is a parsed set-up file, including the secrets that it refers to.
type File struct {
	secrets Secrets
	// lines has the line number of each table and key, by its path within the document.
	lines     map[string]int
	resources []*resource // in an order in which each resource follows the resources that it depends on
	faults    Faults
}

// tableList is a list of tables of one kind, such as [[tenants.keys]].
type tableList struct {
	name, kind string
	fields     reflect.Type
	// inherited are the fields that a table takes from its parent, and must not set itself.
	inherited []string
	lists     []tableList
}

// layout describes the top-level lists of a file, in the order in which they are applied.
var layout = []tableList{
	{name: "plans", kind: "plan", fields: reflect.TypeFor[types.PlanSetup]()},
	{name: "tenants", kind: "tenant", fields: reflect.TypeFor[tenant](), lists: []tableList{
		{name: "keys", kind: "key", fields: reflect.TypeFor[types.KeySetup]()},
		{name: "sources", kind: "source", fields: reflect.TypeFor[types.SourceSetup](), lists: []tableList{
			{
				name: "destinations", kind: "destination", fields: reflect.TypeFor[types.DestinationSetup](),
				inherited: []string{"provider", "source"},
			},
		}},
	}},
}

// Parse reads the text of a file, and the secrets that the text refers to. It returns no error; call [File.Faults] for the
// mistakes in the file.
func Parse(text []byte, secrets Secrets) *File {
	f := &File{secrets: secrets}
	document, err := tomlfile.Parse(text, checkKeys)
	if err != nil {
		f.faults = faultsOf(err)
		return f
	}
	top := maps.Clone(document.Values)
	f.lines = linesOf(document.Strict)
	if len(top) == 0 { // An empty file suggests that a pipe or a mount has gone wrong.
		f.fault("", "the file is empty; it must contain [[plans]] or [[tenants]]")
	}
	f.readLists("", top, nil, layout)
	for _, name := range slices.Sorted(maps.Keys(top)) {
		f.unknown("", name, []string{"plans", "tenants"})
	}
	return f
}

func checkKeys(text []byte) error {
	if line := lineOfExcess(text); line > 0 {
		return Faults{{line, "the file has too many TOML keys; split it before this line"}}
	}
	return nil
}

// faultsOf converts an error from parsing the TOML text into Faults.
func faultsOf(err error) Faults {
	if faults, ok := errors.AsType[Faults](err); ok {
		return faults
	}
	if syntax, ok := errors.AsType[*tomlfile.SyntaxError](err); ok {
		return Faults{{syntax.Line, "invalid TOML: " + clip(syntax.Reason)}}
	}
	return Faults{{1, "invalid TOML: " + err.Error()}}
}

// readLists reads the lists that are nested in a table, and deletes them from that table.
func (f *File) readLists(path string, table map[string]any, parent *resource, lists []tableList) {
	for _, list := range lists {
		value, given := table[list.name]
		delete(table, list.name)
		at := join(path, list.name)
		elements, isList := value.([]any)
		if given && (!isList || slices.ContainsFunc(elements, func(e any) bool { return !isTable(e) })) {
			f.fault(at, "%s must be a list of tables: begin each with [[%s]]", list.name, indexes.ReplaceAllString(at, ""))
			continue
		}
		for i, element := range elements {
			f.readResource(index(at, i), element.(map[string]any), parent, &list)
		}
	}
}

// readResource adds the resource that a table describes, and then the resources that are nested in it.
func (f *File) readResource(path string, table map[string]any, parent *resource, list *tableList) {
	to := reflect.New(list.fields)
	t := &resource{kind: list.kind, path: path, parent: parent, fields: to.Interface()}
	f.resources = append(f.resources, t)
	f.readLists(path, table, t, list.lists)

	fields := fieldsOf(to.Elem())
	for _, name := range list.inherited {
		delete(fields, name)
	}
	var others []string
	for _, inner := range list.lists {
		others = append(others, inner.name)
	}
	for _, name := range f.readTable(path, table, fields, others...) {
		t.drop(name)
	}
}

// Faults returns the faults that are known so far, or nil.
func (f *File) Faults() Faults {
	all := slices.Concat(f.faults, f.duplicates())
	slices.SortStableFunc(all, func(a, b Fault) int { return cmp.Compare(a.Line, b.Line) })
	return all
}

// duplicates returns a Fault for each resource that appears twice, and for each API key that has the same secret as another
// key. Once the file has been checked in a dry run, duplicates also recognises two spellings of the same provider as equal.
func (f *File) duplicates() (all Faults) {
	type identity struct {
		siblings
		name string
	}
	names := make(map[identity]int)
	keys := make(map[string]int)
	for _, t := range f.resources {
		id := identity{siblings{t.parent, t.kind}, t.name()}
		line := f.line(t.path)
		if first, seen := names[id]; seen && t.hasName() {
			all = append(all, Fault{line, fmt.Sprintf("%s %s is already defined on line %d", t.kind, clip(id.name), first)})
		} else {
			names[id] = line
		}

		if key, ok := t.fields.(*types.KeySetup); ok && key.Secret != placeholder {
			line = f.line(t.path + ".secret")
			if first, seen := keys[key.Secret]; seen {
				all = append(all, Fault{line, fmt.Sprintf("secret is the same as on line %d; each API key needs its own", first)})
			}
			keys[key.Secret] = line
		}
	}
	return all
}

// fault records a mistake in the file, at the line of the table or key that path names.
func (f *File) fault(path, format string, args ...any) {
	f.faults = append(f.faults, Fault{f.line(path), fmt.Sprintf(format, args...)})
}
