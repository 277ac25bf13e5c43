// Package redact removes sensitive values from payloads: card data, accounts, credentials, and contact details. The remaining
// data helps to find out what happened to an event. A redacted payload is not anonymous.
//
// # Rules
//
//	names    (names.go,            decide by the name of a field and of the fields around it, whatever its value is
//	          location.go)
//	values   (values.go, card.go,  decide by the text itself, wherever it is: in fields of any name, in names,
//	          iban.go)             and in JSON within texts
//
// If a rule matches, the constant [Redacted] replaces the whole value, because the text around a match might reveal the
// sensitive part. In a URL with parameters, only the parameters' values are replaced. Everything else stays the same, byte for
// byte, including the order of fields, white space and the digits of numbers. Redacting a payload again changes nothing.
//
// # XML
//
// The gateway stores an XML payload as a JSON string. If the whole payload is such a string, the same rules apply to its
// elements and attributes (xml.go), and to named parameters (xml_parameters.go). XML is treated as plain text anywhere else,
// and also if it is malformed or has a DOCTYPE.
//
// # Limits
//
// The rules miss secrets without a typical name or format, encoded or split values (base64, compressed), names of people,
// and pictures. So a redacted payload is not public.
package redact
