package cluster

import (
	"reflect"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cluster/internal/propose"
)

// TestPartsPointOneWay: a part of a node has fields of the parts that stand before it in Node, never of those behind it
// or of Node itself. So its fields tell what it can touch.
func TestPartsPointOneWay(t *testing.T) {
	t.Parallel()
	node := reflect.TypeFor[Node]()
	place := make(map[reflect.Type]int)
	for i := range node.NumField() {
		f := node.Field(i).Type
		if f.Kind() == reflect.Pointer && f.Elem().Kind() == reflect.Struct && strings.HasPrefix(f.Elem().PkgPath(), node.PkgPath()) {
			place[f.Elem()] = i
		}
	}
	for _, part := range []reflect.Type{
		reflect.TypeFor[clusterView](), reflect.TypeFor[handshake](), reflect.TypeFor[State](), reflect.TypeFor[propose.Proposer](),
		reflect.TypeFor[peers](), reflect.TypeFor[leadership](), reflect.TypeFor[membership](), reflect.TypeFor[requests](),
		reflect.TypeFor[backups](),
	} {
		if place[part] == 0 {
			t.Errorf("%s is no part of a node", part)
		}
	}
	for part, at := range place {
		eachFieldType(part, func(path string, used reflect.Type) bool {
			other, isPart := place[used]
			if used == node || isPart && other >= at {
				t.Errorf("%s%s has the type %s, which stands behind it in Node", part.Name(), path, used.Name())
			}
			return isPart || used == node
		})
	}
}

// eachFieldType calls found with the types of this package and of sync/atomic that the fields of a struct lead to. It
// does not look into a type for which found returns true, nor into Config, whose OnLeader receives the node.
func eachFieldType(of reflect.Type, found func(path string, used reflect.Type) (enough bool)) {
	seen := map[reflect.Type]bool{reflect.TypeFor[Config](): true}
	var look func(path string, t reflect.Type)
	look = func(path string, t reflect.Type) {
		if seen[t] {
			return
		}
		seen[t] = true
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Chan:
			look(path, t.Elem())
		case reflect.Map:
			look(path, t.Key())
			look(path, t.Elem())
		case reflect.Func:
			for i := range t.NumIn() {
				look(path, t.In(i))
			}
		case reflect.Struct:
			ours := strings.HasPrefix(t.PkgPath(), reflect.TypeFor[Node]().PkgPath()) || strings.HasPrefix(t.String(), "atomic.Pointer[")
			if !ours || t != of && found(path, t) {
				return
			}
			for i := range t.NumField() {
				look(path+"."+t.Field(i).Name, t.Field(i).Type)
			}
		}
	}
	look("", of)
}
