package webhook

// fieldPaths says where a JSON body has the parts of an event. Paths are names separated by dots.
type fieldPaths struct {
	id            string   // the event's id
	discriminator string   // added to the id, if present
	rawType       string   // the provider's type
	subtype       []string // also decide the normalised type; the first one present counts
	apiVersion    string   // the version of the payload, if the provider can send one event in several
	at            string   // when it happened
	atFormat      timestampFormat
	changing      []string // what a retry may change; an event without an id is known by the rest
	// isSample recognises the id that a test button gives to all its events; it may be nil.
	isSample func(id string) bool
	// refine corrects the normalised type by the body; it may be nil.
	refine func(word string, o object) string
}

// event reads an event and the fields of its body. If idHeader is not "", that header has the id.
func (m fieldPaths) event(r Request, idHeader string) (Event, object, error) {
	o, payload, err := parseBody(r.Body)
	if err != nil {
		return Event{}, nil, err
	}
	id := textOrNumber(o.value(m.id))
	if idHeader != "" {
		id = r.header(idHeader)
	}
	if extra := o.text(m.discriminator); id != "" && extra != "" {
		id = compositeID(id, extra)
	}
	e := Event{ID: id, RawType: o.text(m.rawType), Payload: payload, changing: m.changing}
	if m.apiVersion != "" {
		e.APIVersion = o.text(m.apiVersion)
	}
	if m.isSample != nil && m.isSample(id) {
		e.kind = idReused
	}
	if m.at != "" {
		e.OccurredAt = o.time(m.at, m.atFormat)
	}
	if id == "" {
		e.lasting = lastingJSON(payload, m.changing...)
	}
	return e, o, nil
}

func (m fieldPaths) subtypeOf(o object) string {
	for _, path := range m.subtype {
		if text := o.text(path); text != "" {
			return text
		}
	}
	return ""
}

// readFields reads bodies with a single event.
func readFields(types typeTable, idHeader string, m fieldPaths) readFunc {
	return func(_ Source, r Request, _ int) (Receipt, error) {
		e, o, err := m.event(r, idHeader)
		if err != nil {
			return Receipt{}, err
		}
		e.Type = types.normalise(e.RawType, m.subtypeOf(o))
		if m.refine != nil {
			e.Type = m.refine(e.Type, o)
		}
		return oneEvent(e), nil
	}
}

func oneEvent(e Event) Receipt { return Receipt{Events: []Event{e}} }
