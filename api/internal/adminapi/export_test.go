package adminapi

// The tests that need a whole server are in package adminapi_test, because apitest imports this package.

const (
	MemberTimeout = memberTimeout
	ProfilesPath  = profilesPath
)
