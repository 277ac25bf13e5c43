// Package tree lets a struct hold a B-tree without showing the tree's type to the packages that import the struct.
//
// The purpose is a shorter build. Go compiles all methods of a generic type again in each package from which the type is
// reachable, even through private fields. The state machine holds several B-trees, and is reachable from nearly every package and
// test. Without this package, each of those would compile the methods of all the trees.
//
// An interface with the tree's methods would hide the type, too. But a callback that is passed through an interface escapes to the
// heap, so each visit of a tree's items would allocate.
package tree

import "github.com/google/btree"

// Handle refers to a B-tree of T. It must have no methods that name the tree's type.
type Handle[T any] struct{ tree any }

// New returns an empty tree.
func New[T any](degree int, less func(a, b T) bool) Handle[T] {
	return Handle[T]{btree.NewG(degree, less)}
}

// Of returns the tree itself.
func Of[T any](h Handle[T]) *btree.BTreeG[T] { return h.tree.(*btree.BTreeG[T]) }

// Clone returns a copy that shares its nodes with h until either is changed.
func Clone[T any](h Handle[T]) Handle[T] { return Handle[T]{Of(h).Clone()} }
