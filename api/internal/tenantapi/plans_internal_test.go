package tenantapi

import (
	"reflect"
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

// TestPlanConversion: every field of a plan reaches the state machine, and comes back.
func TestPlanConversion(t *testing.T) {
	t.Parallel()
	in := types.Plan{Name: "gold", OnExceed: exceedHold}
	for i, v := 0, reflect.ValueOf(&in).Elem(); i < v.NumField(); i++ {
		if v.Field(i).Kind() == reflect.Int64 {
			v.Field(i).SetInt(int64(i))
		}
	}
	kept := planFrom(in.Name, &in)
	if out := planOf(&kept); *out != in {
		t.Errorf("got  %+v\nwant %+v", *out, in)
	}
	for i, v := 0, reflect.ValueOf(kept); i < v.NumField(); i++ {
		if v.Field(i).IsZero() {
			t.Errorf("no request sets %s", v.Type().Field(i).Name)
		}
	}
}
