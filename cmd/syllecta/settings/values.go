package settings

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/internal/input"
)

// Values are the settings that an operator has given, indexed by their keys in the configuration file. Each value is written as
// it would be in the setting's flag. No method inspects the local machine, because `cluster up` uses Values to describe nodes
// on other machines.
//
// A key that is not a setting is allowed. Its value is plain text, and has no default.
type Values map[string]string

// ValuesOf returns the settings in a decoded TOML table. Error messages use the parameter `name` to refer to the table.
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

// VariablesFor returns the names of a setting's environment variables. If several are set, the last one wins.
func VariablesFor(key string) []string {
	s := settingWithKey(key)
	if s.alias != "" {
		return []string{s.alias, s.env()}
	}
	return []string{s.env()}
}

// settingWithKey returns the definition of the setting that has this key in the configuration file. It returns the zero
// value for an unknown key.
func settingWithKey(key string) setting {
	s, _ := settingNamed(strings.ReplaceAll(key, "_", "-"))
	return s
}

// NamesFile reports whether a setting is the path of a file.
func NamesFile(key string) bool { return settingWithKey(key).unit == "file" }

// Get returns the value of a key. If the key is not given, it returns the default that applies to a node that runs as a
// systemd service.
func (v Values) Get(key string) string {
	if value, ok := v[key]; ok {
		return input.Value(value)
	}
	if key == "data_dir" {
		return thisMachine.dataDir
	}
	return settingWithKey(key).def
}

// Plain is like Get, but returns the canonical spelling, so that equal values can be compared as text.
func (v Values) Plain(key string) string {
	s := settingWithKey(key)
	value := v.Get(key)
	if s.list {
		return strings.Join(elementsOf(value), ",")
	}
	// A node with a certificate adds "https://" itself, so the value means the same with and without that prefix.
	if key == "http_advertise" {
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
		element = input.Value(element)
		if element != "" {
			elements = append(elements, element)
		}
	}
	return elements
}

// Agrees reports whether a setting has the same effect in v and in other.
func (v Values) Agrees(other Values, key string) bool {
	// The default of this setting depends on public_url. So leaving it out may have another effect than giving its usual
	// default.
	if key == "followers" {
		_, given := v[key]
		_, otherGiven := other[key]
		if given != otherGiven {
			return false
		}
	}
	return v.Plain(key) == other.Plain(key)
}

// Differing returns the keys on which v and other disagree, in sorted order.
func (v Values) Differing(other Values) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(v)), maps.Keys(other))
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return v.Agrees(other, key) })
}

// Shown returns a value in the form for display, which leaves out any secrets.
func (v Values) Shown(key string) string {
	if _, given := v[key]; !given {
		return "(not set)"
	}
	if v.Get(key) == "" {
		return `""`
	}
	return settingWithKey(key).show(v.Get(key))
}

// Typed returns a value with the type that it has in a TOML file: a list of strings, an integer, a bool or a string. It
// returns nil if the key is not given.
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

// Check checks that each value is valid, and that the values are consistent with each other. Errors name a setting as "KEY
// of OWNER", where OWNER is the parameter `owner`.
func (v Values) Check(owner string) (Node, error) {
	values := map[string]given{"data_dir": {value: v.Get("data_dir")}}
	for key, value := range v {
		values[key] = given{value: value, name: key + " of " + owner}
	}
	return checked(values)
}
