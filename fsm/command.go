package fsm

// CommandType identifies a command in the log. Values are part of the log format: add new ones, never renumber.
type CommandType uint8

const (
	TypeInit      CommandType = 1
	TypeStartTerm CommandType = 2

	TypeRaiseFeatureLevel CommandType = 3
	TypeAddMember         CommandType = 4
	TypeRemoveMember      CommandType = 5
	TypeSetWallOffset     CommandType = 6

	TypeClaim    CommandType = 10
	TypeComplete CommandType = 11
	TypeRenew    CommandType = 12
	TypeRelease  CommandType = 13
	TypeDelete   CommandType = 14

	TypeCreateTenant CommandType = 20
	TypeUpdateTenant CommandType = 21
	TypeCreateKey    CommandType = 22
	TypeRevokeKey    CommandType = 23
	TypePutPlan      CommandType = 24
	TypeDeletePlan   CommandType = 25

	TypePutDataKey   CommandType = 26
	TypePutSource    CommandType = 27
	TypeDeleteSource CommandType = 28

	TypeUseLink CommandType = 29

	TypeRecordUsage CommandType = 30
	TypeAudited     CommandType = 31

	TypePutSession CommandType = 32

	TypeAcceptEvent   CommandType = 40
	TypeReportAttempt CommandType = 41
	TypeReplayEvents  CommandType = 42
	TypeIgnoreEvents  CommandType = 43

	TypeHoldDeliveries CommandType = 44

	TypeForgetEvent CommandType = 60
	TypeReplayTo    CommandType = 63

	TypeDeleteTenant  CommandType = 64
	TypeDeleteRecords CommandType = 65
	TypeDeletionStep  CommandType = 66

	TypeEraseEvents CommandType = 68

	TypeEvictPayloads CommandType = 70
	TypeForceDelete   CommandType = 71

	TypeWarnOfOutage CommandType = 80
)

// Command is one requested change of the state. Its effect depends only on the state and the timestamp with which it is
// applied, never on what the proposing node knew.
type Command interface {
	commandType() CommandType
	appendPayload([]byte) []byte
}

// controlCommand is a command of the control plane: any that is not about a record.
type controlCommand interface {
	Command
	apply(*Machine) Result
}

// auditedCommand is a command whose changes the audit log records.
type auditedCommand interface {
	Command
	// audit compares what the command is about before and after. It is called only after the command changed something.
	audit(before, after *Directory, r *Result) subject
}

// recordCommand is a command about a record that the audit log records if an Audited carries it.
type recordCommand interface {
	auditedCommand
	record() RecordID
}

// tenantCommand is an auditedCommand that a tenant's own keys may request.
type tenantCommand interface {
	// ownAudit returns the tenant, and how many bytes its keys may add to the audit log on a day before the command is
	// refused.
	ownAudit() (tenant TenantID, limitBytes int64)
}

// row says how commands of one type are read and applied.
type row struct {
	// decode reads a command and checks the limits of its fields.
	decode func(*decoder) Command
	// byActor allows an Audited to carry the command.
	byActor bool
	// erases says that the command deletes data that a person asked to delete. Each node then rewrites its files, see [Machine.ErasedIndex].
	erases bool
	// later lists the versions after the first. A command is written in the one that its RequiredLevel allows.
	later versions

	// Commands about records are most of the log, so reading them must not allocate. check returns the error that decode
	// would leave in the decoder. apply decodes the payload, which check accepted, and fills in r, which must be zero: a
	// Result is large. Both get a copy of the decoder: a pointer that is passed to a function value moves it to the heap.
	check func(d decoder) error
	apply func(m *Machine, d decoder, r *Result)
}

// commands has a row for each type. The rows of unknown types are empty.
var commands [256]row

// init fills in the table. An initial value could not refer to decodeAudited, which reads the table.
func init() {
	commands = [256]row{
		TypeInit:              {decode: decodeInit},
		TypeStartTerm:         {decode: decodeStartTerm},
		TypeRaiseFeatureLevel: {decode: decodeRaiseFeatureLevel},
		TypeAddMember:         {decode: decodeAddMember},
		TypeRemoveMember:      {decode: decodeRemoveMember, byActor: true},
		TypeSetWallOffset:     {decode: decodeSetWallOffset},

		TypeClaim:    {decode: decodeClaim, check: checkClaim, apply: (*Machine).claim},
		TypeComplete: {decode: decodeComplete, check: checkComplete, apply: (*Machine).complete, byActor: true},
		TypeRenew:    {decode: decodeRenew, check: checkRenew, apply: (*Machine).renew, later: versions{Level6, Level7}},
		TypeRelease:  {decode: decodeRelease, check: checkRelease, apply: (*Machine).release},
		TypeDelete:   {decode: decodeDelete, check: checkDelete, apply: (*Machine).delete, byActor: true}, // notes an erasure itself

		TypeCreateTenant: {decode: decodeCreateTenant, byActor: true, later: versions{Level6}},
		TypeUpdateTenant: {decode: decodeUpdateTenant, byActor: true, later: versions{Level6}},
		TypeCreateKey:    {decode: decodeCreateKey, byActor: true},
		TypeRevokeKey:    {decode: decodeRevokeKey, byActor: true},
		TypePutPlan:      {decode: decodePutPlan, byActor: true, later: versions{Level5}},
		TypeDeletePlan:   {decode: decodeDeletePlan, byActor: true},

		TypePutDataKey:   {decode: decodePutDataKey, byActor: true},
		TypePutSource:    {decode: decodePutSource, byActor: true, later: versions{Level5, Level6}},
		TypeDeleteSource: {decode: decodeDeleteSource, byActor: true, erases: true},

		TypeUseLink:    {decode: decodeUseLink, byActor: true},
		TypePutSession: {decode: decodePutSession, byActor: true},

		TypeDeleteTenant:  {decode: decodeDeleteTenant, byActor: true, erases: true},
		TypeDeleteRecords: {decode: decodeDeleteRecords, byActor: true, erases: true},
		TypeDeletionStep:  {decode: decodeDeletionStep, erases: true},

		TypeRecordUsage: {decode: decodeRecordUsage},
		TypeAudited:     {decode: decodeAudited},

		TypeAcceptEvent:   {decode: decodeAcceptEvent, later: versions{Level5, Level6, Level7, Level8}},
		TypeReportAttempt: {decode: decodeReportAttempt, later: versions{Level7}},
		TypeReplayEvents:  {decode: decodeReplayEvents, byActor: true, later: versions{Level6, Level7}},
		TypeIgnoreEvents:  {decode: decodeIgnoreEvents, byActor: true},
		TypeReplayTo:      {decode: decodeReplayTo, byActor: true, later: versions{Level7}},
		TypeEraseEvents:   {decode: decodeEraseEvents, byActor: true, erases: true},

		TypeHoldDeliveries: {decode: decodeHoldDeliveries, byActor: true},

		TypeForgetEvent: {decode: decodeForgetEvent, byActor: true},

		TypeEvictPayloads: {decode: decodeEvictPayloads},
		TypeForceDelete:   {decode: decodeForceDelete, byActor: true, erases: true},

		TypeWarnOfOutage: {decode: decodeWarnOfOutage},
	}
}
