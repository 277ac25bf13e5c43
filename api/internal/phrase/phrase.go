// Package phrase has the parts of messages that the Backoffice searches for, because no field of the response has the same
// information. During a rolling upgrade, the Backoffice of the last release also reads this node's responses.
package phrase

const (
	// ExpiredOn is in the detail of the error invalid_api_key if the key has expired. The date and a semicolon follow it.
	ExpiredOn = "expired on "
	// ExpiresIn is in the text of the warning key_expires, between the key's label and the time that is left.
	ExpiresIn = " expires in "
)
