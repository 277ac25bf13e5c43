package fsm

import (
	"encoding/binary"
	"strconv"
)

// RaiseFeatureLevel allows the cluster to use the features of a level, see FeatureLevel. The leader proposes it when
// every node knows the level; a node that does not know it stops there. A level that is not above the cluster's changes
// nothing.
type RaiseFeatureLevel struct {
	Level   uint32 // 1…MaxFeatureLevel
	Version string // the oldest release that knows the level; 1…MaxNameBytes
}

func (RaiseFeatureLevel) commandType() CommandType { return TypeRaiseFeatureLevel }

func (c RaiseFeatureLevel) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Level))
	return appendString(b, c.Version)
}

func decodeRaiseFeatureLevel(d *decoder) Command {
	return RaiseFeatureLevel{Level: d.featureLevel(), Version: d.string(1, MaxNameBytes, "feature version")}
}

func (c RaiseFeatureLevel) apply(m *Machine) Result {
	if c.Level > m.directory.FeatureLevel {
		d := m.directory.clone()
		d.FeatureLevel, d.FeatureVersion = c.Level, c.Version
		m.directory = d
	}
	return Result{Outcome: OK}
}

func (c RaiseFeatureLevel) audit(before, after *Directory, _ *Result) subject {
	if before.ClusterID == "" && len(before.tenants) == 0 && after.HasLevel(Level5) {
		return subject{} // the level with which an empty cluster begins is no change
	}
	return subject{"cluster.raise-feature-level", after.ClusterID, compare(levelFields(before), levelFields(after))}
}

func levelFields(d *Directory) []field {
	return []field{{"featureLevel", strconv.FormatUint(uint64(d.FeatureLevel), 10)}, {"version", d.FeatureVersion}}
}
