// Package goversion makes a build with too new a version of Go print the remedy.
//
// Pebble's dependency swiss fails to compile with a version of Go that it does not know, and its errors do not mention the
// version. Go skips the packages that depend on a failed one, so the advice needs a package of its own, without imports.
// Only the packages that import Pebble import this one. The Go client must build with every version.
package goversion
