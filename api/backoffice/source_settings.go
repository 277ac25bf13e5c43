package backoffice

import (
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	parse "github.com/syllecta/syllecta/internal/input"
)

func changeDestination(v *visit, s *openSource) *sourceAction {
	q := question{
		Title: "Destination of " + s.Title, Text: "Changes also apply to queued events.", Verb: "Save", Inputs: s.destinationInputs(),
	}
	q.Settings = settingsOf(q.Inputs)
	return &sourceAction{q, func(ctx context.Context) (page, error) {
		settings, err := v.typedDestination()
		if err != nil {
			return nil, err
		}
		return v.updateSource(ctx, settings)
	}}
}

// destinationInputs are the fields that add or change a destination.
func (s *openSource) destinationInputs() []input {
	inputs := []input{
		{Name: "callbackUrl", Label: "Destination", Hint: "a URL, or the word listener", Value: s.CallbackURL, Required: true},
	}
	if s.Provider != ownProvider {
		inputs = append(inputs,
			input{Name: "eventTypes", Label: "Event types", Value: s.Patterns(),
				Hint: "separated by commas, such as invoice.*, refund.created; leave empty for all types"},
			input{Name: "filter", Label: "Filter", Value: s.FilterJSON(),
				Hint: `for example, {"/data/currency":["eur","usd"]}; leave empty for all events`},
		)
	}
	return append(inputs, headersInput(s.HeaderNames))
}

// typedDestination reads the fields of destinationInputs from the posted form.
func (v *visit) typedDestination() (types.SourceSettings, error) {
	patterns, err := v.typedPatterns()
	if err != nil {
		return types.SourceSettings{}, err
	}
	filter, err := v.typedFilter()
	if err != nil {
		return types.SourceSettings{}, err
	}
	headers, err := v.typedHeaders()
	settings := types.SourceSettings{
		CallbackURL: new(v.typed("callbackUrl")),
		EventTypes:  patterns,
		Filter:      filter,
		Headers:     headers,
	}
	return settings, err
}

func changeSettings(v *visit, s *openSource) *sourceAction {
	orEmpty := func(n int64) string { return strings.TrimPrefix(strconv.FormatInt(n, 10), "0") }
	q := question{Title: "Settings of " + s.Title, Text: "Changes take effect immediately.", Verb: "Save", Inputs: []input{
		{Name: "retryDelays", APIName: "retryDelaysSeconds", Label: "Retry schedule",
			Hint: "for example, 5 s, 10 min, 2 h; leave empty for the default", Value: types.Exactly(s.RetryDelaysSeconds...)},
		{Name: "maxPerSecond", Label: "Attempts per second", Hint: "leave empty for no limit", Value: orEmpty(s.MaxPerSecond)},
		{Name: "maxConcurrency", Label: "Concurrent attempts", Hint: "leave empty for the default", Value: orEmpty(s.MaxConcurrency)},
		timeoutInput(s.TimeoutSeconds),
		{Name: "dedupeWindow", APIName: "dedupeWindowSeconds", Label: "Deduplication window", Value: s.DedupeWindow, Required: true},
		{Name: "format", Label: "Format", Choices: []string{"Normalized", "Raw"}, Value: s.Format()},
	}}
	if s.IngressPath != "" {
		q.Inputs = append(q.Inputs,
			dedupeInput(s.Dedupe),
			input{Name: "options", Label: "Options", Hint: `JSON, such as {"toleranceSeconds":60}`, Value: s.OptionsJSON()},
			input{Name: "orderBy", Label: "Order by", Hint: "a JSON pointer, such as /customer/id", Value: s.OrderBy},
		)
	}
	q.Inputs = s.ownSettings(q.Inputs)
	if s.hasSignatureInputs() {
		q.Inputs = withSignatureInputs(q.Inputs, s.Options)
	}
	q.Settings = settingsOf(q.Inputs)
	return &sourceAction{q, func(ctx context.Context) (page, error) {
		settings, err := v.typedSettings()
		if err != nil {
			return nil, err
		}
		if s.hasSignatureInputs() {
			if settings.Options, err = v.typedSignatureOptions(s.Options.HMAC); err != nil {
				return nil, err
			}
		}
		// For a source with several destinations, send only the settings of the source itself. The settings of destinations
		// are absent from this form, and sending their empty values would reset the first destination's settings.
		if s.Several != nil {
			settings = types.SourceSettings{
				Raw: settings.Raw, Options: settings.Options,
				Dedupe: settings.Dedupe, DedupeWindowSeconds: settings.DedupeWindowSeconds,
			}
		}
		if v.r.PostForm.Has("orderBy") {
			settings.OrderBy = new(v.typed("orderBy"))
		}
		return v.updateSource(ctx, settings)
	}}
}

func dedupeInput(setting string) input {
	return input{
		Name: "dedupe", Label: "Deduplication", Hint: "auto drops a repeated event ID; content also drops equal generic webhooks without an ID",
		Choices: []string{"auto", "id", "content", "off"}, Value: setting, Kept: true,
	}
}

// Format names the format in which the destination gets events.
func (s *openSource) Format() string {
	if s.Raw {
		return "Raw"
	}
	return "Normalized"
}

// OptionsJSON returns the options as the API takes them, or "" if there are none.
func (s *openSource) OptionsJSON() string { return optionsJSON(s.Options) }

func optionsJSON(options types.SourceOptions) string {
	text, _ := json.Marshal(options) // cannot fail, because the options have only strings and numbers
	return strings.TrimPrefix(string(text), "{}")
}

// typedSettings reads the settings of a form. The API checks their limits.
func (v *visit) typedSettings() (s types.SourceSettings, err error) {
	s.Raw = new(v.typed("format") == "Raw")
	if s.MaxPerSecond, err = v.typedNumber("maxPerSecond"); err != nil {
		return s, err
	}
	if s.MaxConcurrency, err = v.typedNumber("maxConcurrency"); err != nil {
		return s, err
	}
	if s.Headers, err = v.typedHeaders(); err != nil {
		return s, err
	}
	if s.TimeoutSeconds, err = v.typedTimeout(); err != nil {
		return s, err
	}
	if s.RetryDelaysSeconds, err = v.typedRetryDelays(); err != nil {
		return s, err
	}
	s.Dedupe = v.typed("dedupe")
	if s.DedupeWindowSeconds, err = v.typedDedupeWindow(); err != nil {
		return s, err
	}
	if v.r.PostForm.Has("options") {
		s.Options, err = v.typedOptions("options")
	}
	return s, err
}

// typedOptions reads a field with a source's options as JSON.
func (v *visit) typedOptions(name string) (*types.SourceOptions, error) {
	options := new(types.SourceOptions)
	if err := parse.Object(cmp.Or(v.typed(name), "{}"), options); err != nil {
		return nil, badInput(name + ": " + err.Error())
	}
	return options, nil
}

// typedRetryDelays reads the retry schedule, in seconds. An empty field gives an empty list, which restores the default.
func (v *visit) typedRetryDelays() ([]int64, error) {
	delays := []int64{}
	for _, text := range strings.FieldsFunc(v.typed("retryDelays"), func(r rune) bool { return r == ',' }) {
		seconds, err := parseSeconds(text)
		if err != nil {
			return nil, badInput("Retry schedule must be a list such as 5 s, 10 min, 2 h: " + err.Error())
		}
		delays = append(delays, seconds)
	}
	return delays, nil
}

// typedDedupeWindow reads for how many seconds duplicates are recognised. It returns 0 if the field is empty.
func (v *visit) typedDedupeWindow() (int64, error) {
	text := v.typed("dedupeWindow")
	if text == "" {
		return 0, nil
	}
	const must = "Deduplication window must be a duration such as 12 h or 7 days"
	seconds, err := parseSeconds(text)
	if err != nil {
		return 0, badInput(must + ": " + err.Error())
	}
	if seconds == 0 {
		return 0, badInput(must)
	}
	return seconds, nil
}
