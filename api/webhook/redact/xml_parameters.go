package redact

import (
	"encoding/xml"
	"slices"
	"strings"
)

// Many XML formats write a field as a parameter, whose name is not in its tag:
//
//	<parameter name="password">…</parameter>
//	<entry key="password" value="…"/>
//	<member><name>password</name><value>…</value></member>
//
// A name in an attribute applies to the value attribute and to the whole content, unless it may be a title. A name in a
// child applies only to the values that follow it, because the other children of an element with a <name> are usually
// ordinary fields.

// parameterName returns the name that an attribute or a child element with the given text gives to a parameter.
func parameterName(of xml.Name, text string, depth int) (name string, ok bool) {
	if !parseLabel(of.Local).isParameterName() || of.Space == "xmlns" {
		return "", false
	}
	// A text with a sensitive part is data. It must not count as a name once that part is replaced, either, because redacting
	// a payload again must change nothing.
	if strings.Contains(text, Redacted) || redactText(text, depth) != text {
		return "", false
	}
	return text, true
}

// alsoNamed returns the location of the content of an element at l, which an attribute has given a second name.
func (l location) alsoNamed(name string, parent location) location {
	l.alias = parseLabel(name)
	named := parent.field(l.alias)
	if mayBeTitle(name, l.alias) {
		named.rule = min(named.rule, texts)
	}
	l.rule = max(l.rule, named.rule)
	l.inAddress = l.inAddress || named.inAddress
	l.hidesValue = l.hidesValue || named.rule != nothing
	return l
}

// mayBeTitle reports whether a name may be sensitive by accident, as in <item name="Frying Pan">. The children of such an element
// are not hidden as a whole. A name such as "Admin Password" leaves no doubt.
func mayBeTitle(name string, parsed label) bool {
	endsWith := func(part string) bool { return strings.HasSuffix(withoutDigits(parsed.joined), part) }
	return strings.Contains(name, " ") && !slices.ContainsFunc(sensitiveParts, endsWith)
}

// isParameterName reports whether an attribute or a child with this name holds the name of a parameter.
func (l label) isParameterName() bool {
	switch l.joined {
	case "name", "key", "parametername", "paramname", "fieldname", "attributename", "propertyname":
		return true
	default:
		return false
	}
}

// isParameterValue reports whether an attribute or a child with this name holds the value of a parameter.
func (l label) isParameterValue() bool {
	switch l.last {
	case "value", "values", "val", "v", "content", "text", "data", "string":
		return true
	default:
		return false
	}
}
