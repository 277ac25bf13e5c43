//go:build !cgo

package rowstore

const allocatesOutsideHeap = false
