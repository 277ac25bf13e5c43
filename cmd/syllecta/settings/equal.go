package settings

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/cluster"
)

// maxEqualBytes limits the length of a setting's value when nodes compare it, because each reply to a ping carries the
// value.
const maxEqualBytes = 200

// equal marks a setting that must be equal on all nodes, because the cluster's behaviour would otherwise depend on which
// node leads.
//
// The function `value` returns the setting as the node uses it, in a canonical spelling and without secrets. Nodes of
// different releases compare that text, so a spelling must not change once it has been released.
func equal(value func() string, s setting) setting {
	s.equal = value
	return s
}

// equalSettings returns the values of the settings that must be equal on all nodes.
func (n *Node) equalSettings() (all []cluster.Setting) {
	for _, s := range n.table() {
		if s.equal == nil {
			continue
		}
		value := s.equal()
		if len(value) > maxEqualBytes {
			sum := sha256.Sum256([]byte(value))
			value = fmt.Sprintf("%.100s… (checksum %x)", value, sum[:4])
		}
		all = append(all, cluster.Setting{Name: s.name, Value: value})
	}
	return all
}

func valueOf[T bool | int](field *T) func() string {
	return func() string { return fmt.Sprint(*field) }
}

// timeOf returns a function that formats a duration in the largest unit that divides it evenly.
func timeOf(field *time.Duration) func() string {
	return func() string {
		units := []struct {
			length time.Duration
			name   string
		}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}}
		for _, unit := range units {
			if *field%unit.length == 0 {
				return fmt.Sprint(int64(*field/unit.length), unit.name)
			}
		}
		return field.String()
	}
}

// setOf returns a function that formats a list as a set: sorted, and without duplicates.
func setOf[T any](field *[]T) func() string {
	return func() string {
		if len(*field) == 0 {
			return "none"
		}
		var texts []string
		for _, element := range *field {
			texts = append(texts, fmt.Sprint(element))
		}
		slices.Sort(texts)
		return strings.Join(slices.Compact(texts), ",")
	}
}

func (n *Node) publicURL() string {
	if n.API.PublicURL == nil {
		return "none"
	}
	return n.API.PublicURL.String()
}

// hasCallbackProxy returns only whether a proxy is set. Nodes do not compare its URL, because each zone may have its own
// proxy, and the URL may have a password.
func (n *Node) hasCallbackProxy() string {
	if n.CallbackProxy == nil {
		return "none"
	}
	return "set"
}
