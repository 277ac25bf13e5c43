package cli

import (
	"fmt"
	"strconv"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
)

// NewTable returns a table without borders, as Unix tools print them. The caller renders it.
func (t *Terminal) NewTable(columns ...any) table.Writer {
	w := table.NewWriter()
	style := table.StyleDefault
	style.Options = table.OptionsNoBordersAndSeparators
	style.Box.PaddingLeft = ""
	style.Box.PaddingRight = "  "
	style.Format.Header = text.FormatDefault
	if t.Color {
		style.Color.Header = text.Colors{text.Bold}
	}
	w.SetStyle(style)
	w.SuppressTrailingSpaces()
	w.AppendHeader(columns)
	return w
}

// PrintTable prints a table from NewTable.
func (t *Terminal) PrintTable(w table.Writer) error {
	_, err := fmt.Fprintln(t.Out, w.Render())
	return err
}

// Row makes a table row from untrusted text. It replaces characters that would control the terminal.
func Row(cells ...string) table.Row {
	r := make(table.Row, len(cells))
	for i, cell := range cells {
		r[i] = Printable(cell)
	}
	return r
}

// Numbers returns counts as the cells of a table.
func Numbers(counts []int64) []string {
	cells := make([]string, len(counts))
	for i, n := range counts {
		cells[i] = strconv.FormatInt(n, 10)
	}
	return cells
}
