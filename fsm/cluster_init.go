package fsm

// Init gives a new cluster its identity. Only the first Init in a log has an effect.
type Init struct {
	ClusterID string
	// KeyHashSecret is the HMAC-SHA-256 key with which API keys are hashed.
	KeyHashSecret [32]byte
}

func (Init) commandType() CommandType { return TypeInit }

func (c Init) appendPayload(b []byte) []byte {
	b = appendString(b, c.ClusterID)
	return append(b, c.KeyHashSecret[:]...)
}

func decodeInit(d *decoder) Command {
	return Init{ClusterID: d.string(1, MaxNameBytes, "cluster id"), KeyHashSecret: d.hash()}
}

func (c Init) apply(m *Machine) Result {
	if m.directory.ClusterID != "" {
		return Result{Outcome: Conflict}
	}
	d := m.directory.clone()
	d.ClusterID = c.ClusterID
	d.KeyHashSecret = c.KeyHashSecret
	m.directory = d
	return Result{Outcome: OK}
}
