package webhook

import "fmt"

// readGitHub uses the GUID of GitHub's delivery as the event's id. A manual redelivery has the same GUID. Depending on the
// webhook's settings, the body is either JSON or a form whose field "payload" holds the JSON.
func readGitHub(_ Source, r Request, _ int) (Receipt, error) {
	body := r.Body
	if r.isForm() {
		f, err := parseForm(string(r.Body))
		if err != nil {
			return Receipt{}, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
		body = []byte(f.get("payload"))
		if len(body) == 0 {
			return Receipt{}, fmt.Errorf("%w: it is a form without a payload field; send JSON with Content-Type: application/json", ErrUnreadable)
		}
	}
	payload, err := parseValue(body)
	if err != nil {
		return Receipt{}, err
	}
	e := Event{ID: r.header("X-GitHub-Delivery"), RawType: r.header("X-GitHub-Event"), Payload: payload}
	if o, err := parseObject(body); err == nil {
		// If several GitHub apps get the same event, their deliveries have the same GUID. The id of the app's installation
		// tells them apart.
		if id := o.scalar("installation.id"); id != "" {
			e.scope = []byte(id)
		}
		if action := o.text("action"); action != "" && e.RawType != "" {
			e.RawType += "." + action
		}
	}
	return oneEvent(e), nil
}
