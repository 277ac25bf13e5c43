package webhook

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
)

var (
	telegramToken  = &Token{Header: "X-Telegram-Bot-Api-Secret-Token"}
	telegramSecret = regexp.MustCompile(`^[A-Za-z0-9_-]{1,256}$`)
)

// checkTelegramSecret also catches the bot's own token, which has a colon.
func checkTelegramSecret(_ Source, secret string) error {
	if !telegramSecret.MatchString(secret) {
		return errors.New("is not a secret_token of 1 to 256 letters, digits, _ and -; the bot's token is something else")
	}
	return nil
}

// readTelegram takes the type from the name of the one field that an update has beside its id.
func readTelegram(_ Source, r Request, _ int) (Receipt, error) {
	o, payload, err := parseBody(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	// Each bot counts its own ids, and starts anew at a random one after a pause. A retry has the same bytes.
	e := Event{ID: o.scalar("update_id"), Payload: payload, lasting: lastingJSON(payload)}
	delete(o, "update_id")
	if len(o) > 0 {
		e.RawType = slices.Min(slices.Collect(maps.Keys(o)))
		update := fieldsOf(o[e.RawType])
		e.OccurredAt = cmp.Or(update.time("edit_date", unixSeconds), update.time("date", unixSeconds))
	}
	return oneEvent(e), nil
}
