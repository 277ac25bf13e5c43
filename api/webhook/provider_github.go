package webhook

import "fmt"

// readGitHub uses the delivery's GUID as the id; a manual redelivery has the same one. The body is JSON, or a form with
// JSON in the field payload, depending on the webhook's settings.
func readGitHub(_ Source, r Request, _ int) (Receipt, error) {
	body := r.Body
	if r.isForm() {
		f, err := parseForm(string(r.Body))
		if err != nil {
			return Receipt{}, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
		if body = []byte(f.get("payload")); len(body) == 0 {
			return Receipt{}, fmt.Errorf("%w: it is a form without the field payload; JSON needs Content-Type: application/json", ErrUnreadable)
		}
	}
	payload, err := parseValue(body)
	if err != nil {
		return Receipt{}, err
	}
	e := Event{ID: r.header("X-GitHub-Delivery"), RawType: r.header("X-GitHub-Event"), Payload: payload}
	if o, err := parseObject(body); err == nil {
		if id := o.scalar("installation.id"); id != "" { // apps that get the same event share its GUID
			e.scope = []byte(id)
		}
		if action := o.text("action"); action != "" && e.RawType != "" {
			e.RawType += "." + action
		}
	}
	return oneEvent(e), nil
}
