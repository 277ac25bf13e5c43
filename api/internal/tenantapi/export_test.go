package tenantapi

// The tests that need a whole server are in package tenantapi_test, because apitest imports this package.

const (
	AuditPasses         = auditPasses
	DefaultAuditEntries = defaultAuditEntries
)

var VerifyAudit = verifyAudit
