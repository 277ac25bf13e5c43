package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// goBuild compiles the Go package named by `command`, and writes the binary to the path `output`.
func goBuild(ctx context.Context, command, output string) error {
	build := exec.CommandContext(ctx, "go", "build", "-o", output, command)
	said, err := build.CombinedOutput()
	return complaint("building "+command, err, said)
}

// runIn runs a program in dir. If the program fails, the error's message begins with the text in `what`.
func runIn(ctx context.Context, dir, what, program string, args ...string) error {
	command := exec.CommandContext(ctx, program, args...)
	command.Dir = dir
	said, err := command.CombinedOutput()
	// Quote more than the last line, because npm and tsc print other lines after the cause of a failure.
	if err != nil {
		return fmt.Errorf("%s: %w: %s", what, err, said[max(0, len(said)-logTailBytes):])
	}
	return nil
}

// complaint wraps the error of a program, and adds the last line that the program printed, if any. It returns nil if err is
// nil.
func complaint(what string, err error, said []byte) error {
	if err == nil {
		return nil
	}
	if last := lastLine(said); last != "" {
		err = fmt.Errorf("%w: %s", err, last)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// versionOf runs a program with the arguments that make it print its version, and returns the first line.
func versionOf(ctx context.Context, program string, args ...string) (string, error) {
	said, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if err != nil {
		return "", complaint(filepath.Base(program), err, said)
	}
	first, _, _ := strings.Cut(string(said), "\n")
	return strings.TrimSpace(first), nil
}

func lastLine(text []byte) string {
	trimmed := strings.TrimSpace(string(text))
	return trimmed[strings.LastIndexByte(trimmed, '\n')+1:]
}

// findProgram looks for an installed program on the PATH, and then in the directories that match the patterns in elsewhere.
// Of a pattern's matches it takes the last, so as to get the newest version.
func findProgram(name string, elsewhere ...string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return filepath.Abs(path)
	}
	for _, pattern := range elsewhere {
		found, err := filepath.Glob(filepath.Join(pattern, name))
		if err != nil {
			return "", err
		}
		for _, path := range slices.Backward(found) {
			if info, err := os.Stat(path); err == nil && info.Mode()&0o111 != 0 {
				return path, nil
			}
		}
	}
	return "", errors.New(name + " is not installed")
}
