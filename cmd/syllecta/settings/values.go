package settings

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/internal/input"
)

// Values are the settings that somebody has given, by their keys in the file. Each is spelled as its flag takes it. `cluster up` uses
// them for the nodes of other machines, so nothing here looks at this machine. A key that is no setting has plain text, and no default.
type Values map[string]string

// ValuesOf returns the settings in a decoded table of TOML. An error calls the table by its name.
func ValuesOf(table map[string]any, name string) (Values, error) {
	flat := flatten(table)
	if err := refuseUnknown(slices.Sorted(maps.Keys(flat)), name); err != nil {
		return nil, err
	}
	values := Values{}
	for key, value := range flat {
		values[key] = valueText(value, settingWithKey(key).list)
	}
	return values, nil
}

// ValuesIn returns the settings in an environment.
func ValuesIn(environ []string) Values {
	variables := variablesOf(environ)
	values := Values{}
	for _, s := range table {
		for _, name := range VariablesFor(s.key()) {
			if value, ok := variables[name]; ok {
				values[s.key()] = value
			}
		}
	}
	return values
}

// VariablesFor returns the names of a setting in the environment. The last one wins.
func VariablesFor(key string) []string {
	s := settingWithKey(key)
	if s.alias != "" {
		return []string{s.alias, s.env()}
	}
	return []string{s.env()}
}

// settingWithKey returns the zero value for an unknown key.
func settingWithKey(key string) setting {
	s, _ := settingNamed(strings.ReplaceAll(key, "_", "-"))
	return s
}

// NamesFile reports whether a setting is the path of a file.
func NamesFile(key string) bool { return settingWithKey(key).unit == "file" }

// Get returns a value, or else the default of the systemd service.
func (v Values) Get(key string) string {
	if value, ok := v[key]; ok {
		return input.Value(value)
	}
	if key == "data_dir" {
		return thisMachine.dataDir
	}
	return settingWithKey(key).def
}

// Plain returns what Get does, in the one spelling that equal values share.
func (v Values) Plain(key string) string {
	s := settingWithKey(key)
	value := v.Get(key)
	if s.list {
		return strings.Join(elementsOf(value), ",")
	}
	if key == "http_advertise" { // a node with a certificate adds the scheme itself
		return strings.TrimPrefix(value, "https://")
	}
	if plain, err := s.plain(value); err == nil {
		return plain
	}
	return value
}

func elementsOf(list string) []string {
	elements := []string{}
	for element := range strings.SplitSeq(list, ",") {
		if element = input.Value(element); element != "" {
			elements = append(elements, element)
		}
	}
	return elements
}

// Agrees reports whether a setting means the same in both.
func (v Values) Agrees(other Values, key string) bool {
	if key == "followers" { // its default depends on public_url
		_, given := v[key]
		_, otherGiven := other[key]
		if given != otherGiven {
			return false
		}
	}
	return v.Plain(key) == other.Plain(key)
}

// Differing returns the keys that do not agree, in sorted order.
func (v Values) Differing(other Values) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(v)), maps.Keys(other))
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return v.Agrees(other, key) })
}

// Shown returns a value for people, without its secrets.
func (v Values) Shown(key string) string {
	switch _, given := v[key]; {
	case !given:
		return "(not set)"
	case v.Get(key) == "":
		return `""`
	}
	return settingWithKey(key).show(v.Get(key))
}

// Typed returns a value as a file has it: a list of strings, a whole number, a bool or a string. It returns nil if the key is not given.
func (v Values) Typed(key string) any {
	if _, given := v[key]; !given {
		return nil
	}
	s := settingWithKey(key)
	value := v.Get(key)
	if s.list {
		return elementsOf(value)
	}
	if s.boolean {
		return v.Plain(key) == "true"
	}
	if number, err := strconv.ParseInt(value, 10, 64); err == nil && strconv.FormatInt(number, 10) == value {
		return number
	}
	return value
}

// Check checks each value, and the values against each other. An error names a setting as "KEY of" and the owner.
func (v Values) Check(owner string) (Node, error) {
	values := map[string]given{"data_dir": {value: v.Get("data_dir")}}
	for key, value := range v {
		values[key] = given{value: value, name: key + " of " + owner}
	}
	return checked(values)
}
