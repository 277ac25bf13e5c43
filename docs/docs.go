// Package docs puts the user's manual into the binary. The command `syllecta manual` prints it, so a message can name a page
// that opens without a network, in a container, and in the version that the operator runs.
package docs

import "embed"

// Pages has the manual as Markdown, without the examples.
//
//go:embed *.md emergencies/*.md internals/*.md reference/*.md tasks/*.md
var Pages embed.FS
