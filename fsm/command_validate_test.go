package fsm

import (
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/syllecta/syllecta/test/testcluster"
)

// wantValidated wants Validate to say of a command what encoding and decoding it does.
func wantValidated(tb interface{ Fatalf(string, ...any) }, cmd Command) {
	_, decoded := Decode(Encode(cmd))
	switch err := Validate(Encode(cmd)); {
	case (err == nil) != (decoded == nil):
		tb.Fatalf("%T: validated: %v, decoded: %v", cmd, err, decoded)
	case err != nil && !errors.Is(err, ErrMalformed):
		tb.Fatalf("%T: %v, want ErrMalformed", cmd, err)
	}
}

// TestValidateAgreesWithDecode: Validate and the decoder agree about every command, whichever fields are out of bounds.
func TestValidateAgreesWithDecode(t *testing.T) {
	testcluster.Checkers(t)
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		drawn := anyCommand().Draw(rt, "command")
		cmd := reflect.New(reflect.TypeOf(drawn)).Elem()
		if rapid.Bool().Draw(rt, "from what was drawn") {
			cmd.Set(reflect.ValueOf(drawn))
		}
		distort(rt, cmd, MaxBodyBytes+1)
		wantValidated(rt, cmd.Interface().(Command))
	})
}

// distort sets every exported member to something within its bounds or just beyond them. No text gets more than longest bytes.
func distort(rt *rapid.T, v reflect.Value, longest int) {
	number := func(choice ...int64) int64 { return rapid.SampledFrom(choice).Draw(rt, "number") }
	length := func() int {
		n := int(number(1, 1, 1, 1, 1, 0, 2, MaxSlugBytes, MaxNameBytes, MaxNameBytes+1, MaxOwnerBytes+OwnerPrefixBytes,
			MaxOwnerBytes+OwnerPrefixBytes+1, MaxFingerprintBytes, MaxFingerprintBytes+1, MaxKeyBytes, MaxKeyBytes+1,
			MaxHeadersBytes, MaxHeadersBytes+1, MaxBodyBytes, MaxBodyBytes+1))
		return min(n, longest)
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				distort(rt, v.Field(i), longest)
			}
		}
	case reflect.String:
		v.SetString(string(make([]byte, length())))
	case reflect.Interface: // the command of an Audited
		all := goldenCommands
		v.SetZero()
		if i := int(rapid.IntRange(0, len(all)).Draw(rt, "audited")); i < len(all) {
			inner := reflect.New(reflect.TypeOf(all[i].cmd)).Elem()
			inner.Set(reflect.ValueOf(all[i].cmd))
			if all[i].cmd.commandType() != TypeAudited && number(0, 1) == 1 {
				distort(rt, inner, longest)
			}
			v.Set(inner)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(make([]byte, length()))
			break
		}
		n := int(number(0, 1, 2, MaxUsageCounts, MaxUsageCounts+1))
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		if n >= MaxUsageCounts {
			longest = MaxKeyBytes + 1 // so many copies of the largest body would take gigabytes
		}
		for i := range n {
			if i < 2 {
				distort(rt, v.Index(i), longest)
			} else {
				v.Index(i).Set(v.Index(0))
			}
		}
	case reflect.Uint8:
		v.SetUint(uint64(number(1, 1, 0, int64(meterEnd)-1, int64(meterEnd), 255)))
	case reflect.Bool:
		v.SetBool(number(0, 1) == 1)
	case reflect.Int64:
		v.SetInt(number(1_000, 1_000, 1_000, -1, 0, 1, MinLeaseMs-1, MaxLeaseMs, MaxLeaseMs+1, MaxTTLMs, MaxTTLMs+1,
			MaxTimestampMs, MaxTimestampMs+1, MaxRequestsPerSecond, MaxRequestsPerSecond+1, MaxMonthlyClaims, MaxMonthlyClaims+1,
			maxUsageCount, maxUsageCount+1, MaxBodyBytes, MaxBodyBytes+1, -1<<63, 1<<63-1))
	case reflect.Uint16:
		v.SetUint(uint64(number(200, 200, MinStatus-1, MinStatus, MaxStatus, MaxStatus+1, 1<<16-1)))
	case reflect.Uint32:
		v.SetUint(uint64(number(1, 1, 1, 0, MaxTenants, MaxTenants+1, MaxFeatureLevel, MaxFeatureLevel+1,
			int64(AllScopes), int64(AllScopes)+1, 1<<32-1)))
	}
}

func TestValidateGoldenCommands(t *testing.T) {
	t.Parallel()
	for _, g := range goldenCommands {
		wantValidated(t, g.cmd)
		if err := Validate(Encode(g.cmd)); err != nil {
			t.Errorf("%s: %v", g.name, err)
		}
	}
	for _, cmd := range []Command{&Delete{ID: recordID("k")}, &Delete{}} {
		wantValidated(t, cmd)
	}
}

// TestValidateRefusesWhatIsNotAuditable: an Audited carries only commands that the audit log can show. Others never reach the log.
func TestValidateRefusesWhatIsNotAuditable(t *testing.T) {
	t.Parallel()
	for _, g := range goldenCommands {
		cmd := Audited{goldenBy, g.cmd}
		wantValidated(t, cmd)
		allowed := Validate(Encode(cmd)) == nil
		if byActor := commands[g.cmd.commandType()].byActor; allowed != byActor {
			t.Errorf("%s in an Audited: allowed is %v, want %v", g.name, allowed, byActor)
		}
		if _, ok := g.cmd.(auditedCommand); allowed && !ok {
			t.Errorf("%T has no method audit", g.cmd)
		}
	}
	deep := Command(Audited{goldenBy, DeletePlan{"p"}})
	for range 100 {
		deep = Audited{goldenBy, deep}
	}
	for _, cmd := range []Command{Audited{}, Audited{By: goldenBy}, Audited{goldenBy, Audited{}}, deep} {
		wantValidated(t, cmd)
		if err := Validate(Encode(cmd)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%+v: %v, want ErrMalformed", cmd, err)
		}
	}
}
