package backoffice

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
)

// A name can pass to another object while a question is open. So a question whose URL has only a name carries a digest of
// what it has shown, in the hidden field "shown", and its action runs only if the digest is still the same. A digest should
// leave out whatever changes by itself, such as a lease or a count, or the question could not be confirmed on a busy system.
//
// The API has no such condition, so the page compares the digest just before it calls the API. A replacement between
// those two steps still goes unnoticed.

// digestOf returns a digest of values from the API's responses.
func digestOf(values ...any) string {
	text, _ := json.Marshal(values) // cannot fail, because the values were decoded from JSON
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// showedOther reports whether the posted form comes from a question that showed something other than the present digest.
// A form without a digest counts as such a form.
func (v *visit) showedOther(present string) bool {
	return v.r.PostFormValue("shown") != present
}

// refuseChanged responds to a form for which showedOther is true. back is the page that shows the object. The response has
// no button to confirm, so that a second click cannot act on the new object.
func (v *visit) refuseChanged(name, back string) (page, error) {
	v.send(http.StatusConflict, "question.html", question{
		Title: name + " was changed or replaced in the meantime",
		Text:  "Your action was not performed. Go back and check the current state before you try again.",
		Back:  back,
	})
	return sent{}, nil
}
