package clitest

// Line appends a newline to line, unless line is empty.
func Line(line string) string {
	if line == "" {
		return ""
	}
	return line + "\n"
}

// NoTime is the end of the error message for a flag whose value is not a valid time.
const NoTime = "it is not a time such as 2026-12-25, 2026-12-25 10:00, 2026-12-25T10:00:00+01:00 or 1h ago"
