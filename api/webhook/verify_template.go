package webhook

import (
	"context"
	"fmt"
	"io"
	"strings"
)

// signedValues are the values for the placeholders of a template. A template describes which bytes a provider signs.
type signedValues struct {
	method, url, id, timestamp string
	body                       []byte
	// ctx lets the method `write` stop early, which matters because a template may contain {body} hundreds of times. ctx may
	// be nil.
	ctx context.Context
}

// write writes the signed bytes: the template with {method}, {url}, {id}, {timestamp} and {body} replaced by their values.
// Braces within a value are written unchanged. w must be a hash, because errors of w are ignored, and writing to a hash
// cannot fail.
func (v signedValues) write(w io.Writer, template string) {
	for template != "" && (v.ctx == nil || v.ctx.Err() == nil) {
		before, rest, found := strings.Cut(template, "{")
		_, _ = io.WriteString(w, before)
		if !found {
			return
		}
		name, after, _ := strings.Cut(rest, "}")
		v.writeNamed(w, name)
		template = after
	}
}

func (v signedValues) writeNamed(w io.Writer, name string) {
	switch name {
	case "method":
		_, _ = io.WriteString(w, v.method)
	case "url":
		_, _ = io.WriteString(w, v.url)
	case "id":
		_, _ = io.WriteString(w, v.id)
	case "timestamp":
		_, _ = io.WriteString(w, v.timestamp)
	case "body":
		_, _ = w.Write(v.body)
	}
}

// checkTemplate returns the names that a template uses, or an error if one is unknown.
func checkTemplate(template string) (map[string]bool, error) {
	names := map[string]bool{}
	for rest := template; ; {
		_, after, found := strings.Cut(rest, "{")
		if !found {
			return names, nil
		}
		name, after, closed := strings.Cut(after, "}")
		switch name {
		case "method", "url", "id", "timestamp", "body":
		default:
			closed = false
		}
		if !closed {
			return nil, fmt.Errorf("the template %.64q has an unknown or unclosed placeholder; "+
				"use {body}, {timestamp}, {id}, {method} or {url}", template)
		}
		names[name] = true
		rest = after
	}
}
