package clitest

// Line is a line of output, or nothing.
func Line(line string) string {
	if line == "" {
		return ""
	}
	return line + "\n"
}

// NoTime ends the error about a flag whose value is not a time.
const NoTime = "it is not a time such as 2026-12-25, 2026-12-25 10:00, 2026-12-25T10:00:00+01:00 or 1h ago"
