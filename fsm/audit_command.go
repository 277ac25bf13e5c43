package fsm

import "fmt"

// Audited wraps a command together with the actor who requested it, for the audit log. Applying it gives the Result of the
// inner command. A command that changes a record is audited only if an admin, or a person in the Backoffice, requests it.
type Audited struct {
	By      Actor
	Command Command // must have the flag byActor in the table `commands`
}

// Bare returns the inner command if cmd is an Audited. Otherwise it returns cmd.
func Bare(cmd Command) Command {
	if a, ok := cmd.(Audited); ok {
		return a.Command
	}
	return cmd
}

func (Audited) commandType() CommandType { return TypeAudited }

func (c Audited) appendPayload(b []byte) []byte {
	b = appendActor(b, c.By)
	if c.Command == nil || !commands[c.Command.commandType()].byActor {
		// This inner command is not allowed, so leave it out. The payload then cannot be decoded, and Validate refuses it.
		return b
	}
	b = append(b, byte(c.Command.commandType()), byte(versionOf(c.Command)))
	return c.Command.appendPayload(b)
}

// decodeAudited decodes the actor and the inner command, which has no frame or checksum of its own.
func decodeAudited(d *decoder) Command {
	c := Audited{By: d.actor()}
	head := d.take(2, "audited command")
	if len(head) != 2 {
		return c
	}
	row, err := rowOf(head)
	if err == nil && !row.byActor {
		err = fmt.Errorf("%w: audited command type %d", ErrUnsupported, head[0])
	}
	if err != nil {
		d.err = err
		return c
	}
	d.version = uint16(head[1])
	c.Command = row.decode(d)
	return c
}
