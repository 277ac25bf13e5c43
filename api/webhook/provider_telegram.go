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

// checkTelegramSecret checks the format of a secret_token. That also rejects a bot token given by mistake, which contains a
// colon.
func checkTelegramSecret(_ Source, secret string) error {
	if !telegramSecret.MatchString(secret) {
		return errors.New("must be the webhook's secret_token (1 to 256 letters, digits, _ and -), not the bot's token")
	}
	return nil
}

// readTelegram reads an update, which is Telegram's name for an event. Besides update_id, an update has one field, whose
// name is the type of the event.
func readTelegram(_ Source, r Request, _ int) (Receipt, error) {
	o, payload, err := parseBody(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	// An update_id is not unique: each bot has its own sequence, which restarts at a random number after a pause. So an
	// update counts as a duplicate only if its content matches too, as it does when Telegram retries.
	e := Event{ID: o.scalar("update_id"), Payload: payload, lasting: lastingJSON(payload)}
	delete(o, "update_id")
	if len(o) > 0 {
		e.RawType = slices.Min(slices.Collect(maps.Keys(o)))
		update := fieldsOf(o[e.RawType])
		e.OccurredAt = cmp.Or(update.time("edit_date", unixSeconds), update.time("date", unixSeconds))
	}
	return oneEvent(e), nil
}
