// Package repository checks the repository itself: the imports of its packages, the links of its pages, and the scripts of CI.
// Its tests start no node.
package repository
