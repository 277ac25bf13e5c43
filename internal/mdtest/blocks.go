package mdtest

import (
	"regexp"
	"slices"
	"strings"
)

// Block is a fenced code block.
type Block struct {
	Heading  string // the title of the nearest heading above the block
	Language string
	Code     string // with its last newline, and without the indentation that a block has in a list
	Output   string // the code of a text block that follows with no prose in between
	IsOutput bool   // whether this block is the Output of the previous one
}

type heading struct {
	title  string
	level  int
	offset int // in bytes from the start of the text
}

// headingOrBlock matches both in one pass, so that a comment in a block does not count as a heading.
var headingOrBlock = regexp.MustCompile("(?m)^(?P<marks>#+) (?P<title>.*)|" +
	"^(?P<indent> *)```(?P<language>[^`\\s]*)[^`\n]*\n(?P<code>(?s:.*?))^ *``` *$")

// Scan is like Page.Blocks, but may return nothing. It is for callers that search for unwanted code, or report their own error.
func Scan(text string, languages ...string) []Block {
	_, blocks := parse(text)
	if len(languages) == 0 {
		return blocks
	}
	return slices.DeleteFunc(blocks, func(b Block) bool { return !slices.Contains(languages, b.Language) })
}

func parse(text string) (headings []heading, blocks []Block) {
	title := ""
	lastBlockEnd := 0
	for _, match := range headingOrBlock.FindAllStringSubmatchIndex(text, -1) {
		group := func(name string) string { return string(headingOrBlock.ExpandString(nil, "$"+name, text, match)) }
		start := match[0]
		if marks := group("marks"); marks != "" {
			title = group("title")
			headings = append(headings, heading{title: title, level: len(marks), offset: start})
			continue
		}

		block := Block{Heading: title, Language: group("language"), Code: unindent(group("code"), group("indent"))}
		followsBlock := len(blocks) > 0 && strings.TrimSpace(text[lastBlockEnd:start]) == ""
		if followsBlock && block.Language == "text" {
			block.IsOutput = true
			blocks[len(blocks)-1].Output = block.Code
		}
		blocks = append(blocks, block)
		lastBlockEnd = match[1]
	}
	return headings, blocks
}

func unindent(code, indent string) string {
	var b strings.Builder
	for line := range strings.Lines(code) {
		b.WriteString(strings.TrimPrefix(line, indent))
	}
	return b.String()
}
