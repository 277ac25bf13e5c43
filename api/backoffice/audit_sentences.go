package backoffice

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/api/types"
)

// auditFields has the values of an audit entry's changed fields, by the names of the fields.
type auditFields struct{ before, after map[string]string }

func auditFieldsOf(e *types.AuditEntry) auditFields {
	f := auditFields{before: make(map[string]string), after: make(map[string]string)}
	for _, c := range e.Changes {
		f.before[c.Member] = c.Before
		f.after[c.Member] = c.After
	}
	return f
}

// latest returns the new value of a field, or the old value if the new one is empty.
func (f auditFields) latest(name string) string { return cmp.Or(f.after[name], f.before[name]) }

// auditTarget returns the display name of the object that an entry has changed. If that object is a source or a destination,
// kind is "source" or "destination".
func auditTarget(e *types.AuditEntry, action string, f auditFields) (kind, name string) {
	// A deleted object has no TargetName, so its name is known only if the entry itself has it.
	name = cmp.Or(e.TargetName, f.after["slug"], f.latest("name"), e.Target)
	destination := f.latest("destination")

	if provider := f.latest("provider"); provider != "" {
		name = sourceName(provider, f.latest("name"))
	} else if provider, source, found := strings.Cut(e.TargetName, "/"); found && strings.HasPrefix(action, "source.") {
		source, destination, _ = strings.Cut(source, "/")
		name = sourceName(provider, source)
	}

	if destination != "" {
		return "destination", destinationName(name, destination)
	}
	return "source", name
}

// targetFields are the fields of an entry that identify a source or destination.
var targetFields = []string{"provider", "name", "source", "destination"}

// opaqueFields have hashes or random ids as their values. They tell a reader something only when they change.
var opaqueFields = []string{"secrets", "signingSecret", "headers", "diskId"}

// sayChange describes an entry of the audit log. tenant is the slug of the entry's tenant, or "". The details list every
// change that the sentence does not state.
func sayChange(e *types.AuditEntry, tenant string) change {
	said, stated := sentenceOf(e, tenant)
	// These actions either create or change their object. The sentence about a change states no field.
	createsOrChanges := slices.Contains([]string{"plan.put", "member.add", "member.admit"}, e.Action)
	creates := strings.HasSuffix(e.Action, ".create") || (createsOrChanges && stated != nil)
	// A deletion without a sentence of its own needs the old values, because only they say what was deleted.
	deletes := strings.HasSuffix(e.Action, ".delete") && stated != nil

	var others []types.AuditChange
	for _, c := range e.Changes {
		isStated := c.Member == "tenant" || slices.Contains(stated, c.Member)
		isInitial := creates && c.Before == ""
		isUnset := c.After == "0" || c.After == "false"
		isInherited := e.Action == "destination.create" && c.Member == "dedupeWindowMs"
		isNoise := isInitial && (isUnset || isInherited || slices.Contains(opaqueFields, c.Member))
		endsWithObject := deletes && c.After == ""
		if !isStated && !isNoise && !endsWithObject {
			others = append(others, c)
		}
	}
	said.Details = detailsOf(others)
	return said
}

// sentenceOf returns the sentence about an entry, without details, and the names of the fields that the sentence states.
func sentenceOf(e *types.AuditEntry, tenant string) (_ change, stated []string) {
	fields := auditFieldsOf(e)
	before := fields.before
	after := fields.after
	// Actions on destinations are described by the same sentences as actions on sources. Only the noun in `kind` differs.
	action := strings.Replace(e.Action, "destination.", "source.", 1)
	kind, name := auditTarget(e, action, fields)
	of := ""
	if tenant != "" {
		of = "of " + tenant
	}

	switch action {
	case "tenant.create":
		return change{Text: "Created tenant", Name: name}, []string{"slug"}
	case "tenant.update":
		return sayTenantUpdate(e, name, fields)
	case "tenant.data-key":
		return change{Text: "Changed the data key of tenant", Name: name}, []string{"dataKey"}

	case "key.create":
		return change{Text: "Created key", Name: name, Rest: strings.TrimSpace("…" + after["hint"] + " " + of)}, []string{"name", "hint"}
	case "key.revoke":
		return change{Text: "Revoked key", Name: name, Rest: of}, []string{"revokedAt"}

	case "source.create":
		return change{Text: "Created " + kind, Name: name, Rest: of}, targetFields
	case "source.test":
		return change{Text: "Sent a test payload to " + kind, Name: name, Rest: of}, targetFields
	case "source.delete":
		return change{Text: "Deleted " + kind, Name: name, Rest: of}, targetFields
	case "source.update":
		switch after["disabled"] {
		case "true":
			return change{Text: "Disabled " + kind, Name: name, Rest: of}, []string{"disabled"}
		case "false":
			return change{Text: "Enabled " + kind, Name: name, Rest: of}, []string{"disabled"}
		}
		return change{Text: "Changed " + kind, Name: name, Rest: of}, nil

	case "event.replay", "event.ignore", "event.erase":
		verbs := map[string]string{"event.replay": "Replayed", "event.ignore": "Ignored", "event.erase": "Erased"}
		n, _ := strconv.ParseInt(after["events"], 10, 64)
		return change{Text: verbs[action], Name: count(n, "event", "events"), Rest: of}, []string{"events"}
	case "event.forget":
		return change{Text: "Allowed a resend of event", Name: e.Target, Rest: of}, []string{"events"}

	case "record.complete":
		return change{Text: "Saved the result of record", Name: after["scope"] + " / " + after["key"], Rest: of}, []string{"scope", "key"}
	case "record.delete":
		text := "Deleted record"
		switch before["lock"] {
		case "lapsed":
			text = "Released the lapsed lock of record"
		case "locked":
			text = "Released the active lock of record"
		}
		return change{Text: text, Name: before["scope"] + " / " + before["key"], Rest: of}, []string{"scope", "key", "lock"}
	case "records.release":
		n, _ := strconv.ParseInt(after["locks"], 10, 64)
		return change{Text: "Released " + count(n, "lapsed lock", "lapsed locks") + " in scope", Name: after["scope"], Rest: of},
			[]string{"scope", "locks"}

	case "link.create":
		return change{Text: "Created sign-in link", Name: name, Rest: of}, []string{"name"}
	case "link.revoke":
		return change{Text: "Revoked sign-in link", Name: name, Rest: of}, []string{"name", "revoked"}
	case "link.use":
		return change{Text: "Signed in with link", Name: cmp.Or(after["name"], e.Target), Rest: of}, []string{"name"}

	case "plan.put":
		if after["name"] != "" {
			return change{Text: "Created plan", Name: name}, []string{"name"}
		}
		return change{Text: "Changed plan", Name: name}, nil
	case "plan.delete":
		return change{Text: "Deleted plan", Name: name}, []string{"name"}

	// Release 581cd29 wrote other names into its entries: member.admit for member.add, admittedAt for joinedAt, and
	// member.retire and retiredAt for member.remove and removedAt.
	case "member.add", "member.admit":
		if after["joinedAt"] != "" || after["admittedAt"] != "" {
			return change{Text: "Added node", Name: e.Target}, []string{"joinedAt", "admittedAt"}
		}
		return change{Text: "Changed node", Name: e.Target}, nil
	case "member.remove", "member.retire":
		return change{Text: "Removed node", Name: e.Target}, []string{"removedAt", "retiredAt"}

	case "cluster.restore":
		return change{Text: "Restored", Name: "a backup"}, nil
	case "cluster.recover":
		return change{Text: "Recovered", Name: "the cluster"}, nil
	case "cluster.hold-deliveries":
		return change{Text: "Held", Name: "all deliveries"}, []string{"deliveriesHeld"}
	case "cluster.release-deliveries":
		return change{Text: "Released", Name: "all deliveries"}, []string{"deliveriesHeld"}
	case "cluster.raise-feature-level":
		return change{Text: "Raised", Name: "the feature level", Rest: "to " + after["featureLevel"]}, []string{"featureLevel"}

	default:
		return change{Text: e.Action, Name: name}, nil
	}
}

// sayTenantUpdate describes a change of a tenant. A change of only the status, or only the plan, has its own sentence.
func sayTenantUpdate(e *types.AuditEntry, name string, f auditFields) (_ change, stated []string) {
	if len(e.Changes) == 1 {
		stated = []string{e.Changes[0].Member}
		switch {
		case f.after["status"] == "suspended":
			return change{Text: "Suspended tenant", Name: name}, stated
		case f.after["status"] == "active":
			return change{Text: "Activated tenant", Name: name}, stated
		case f.after["plan"] != "":
			return change{Text: "Moved tenant", Name: name, Rest: "from " + f.before["plan"] + " to " + f.after["plan"]}, stated
		}
	}
	return change{Text: "Changed tenant", Name: name}, nil
}
