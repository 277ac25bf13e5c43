// Package tree lets a struct hold a B-tree without showing the tree's type to the packages that import the struct.
//
// Go compiles all methods of a generic type again in each package that reaches the type, even through private fields. Nearly every
// package and test reaches the state machine, and would compile all of its trees. An interface would hide the type, too, but the
// functions that visit a tree would then escape to the heap.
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
