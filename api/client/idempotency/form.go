package idempotency

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"slices"
)

// hasParsedForm reports whether outer middleware, such as a CSRF check, may have consumed the body by parsing its form. The
// form then has to tell requests apart. head is what was left of the body.
func hasParsedForm(r *http.Request, head []byte) bool {
	return r.MultipartForm != nil || (r.PostForm != nil && len(head) == 0)
}

// isBodyLost reports whether outer middleware has consumed the body, and has left no form that could stand for it.
func isBodyLost(r *http.Request, head []byte) bool {
	isConsumed := r.ContentLength > 0 && len(head) == 0
	return isConsumed && r.MultipartForm == nil && len(r.PostForm) == 0
}

// hashForm returns the hash of the fields and files that are already parsed. It does not read r.Body.
func hashForm(r *http.Request) (string, error) {
	sum := sha256.New()
	io.WriteString(sum, r.PostForm.Encode()) // includes the fields of a multipart form
	if r.MultipartForm != nil {
		for _, name := range slices.Sorted(maps.Keys(r.MultipartForm.File)) {
			for _, file := range r.MultipartForm.File[name] {
				fmt.Fprintf(sum, "\n%q %q %q %d\n", name, file.Filename, file.Header.Get("Content-Type"), file.Size)
				if err := copyFile(sum, file); err != nil {
					return "", fmt.Errorf("reading a file of the parsed form: %w", err)
				}
			}
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

func copyFile(to io.Writer, file *multipart.FileHeader) error {
	content, err := file.Open()
	if err != nil {
		return err
	}
	defer content.Close()
	_, err = io.Copy(to, content)
	return err
}
