package apitest

// Header fields that clients and other releases know by these names.
const (
	RequestIDHeader = "Syllecta-Request-Id"
	HopsHeader      = "Syllecta-Hops"
	LeaderHeader    = "Syllecta-Leader"
)

// Limits on which programs may rely. A window is the number of seconds of its rate that a full bucket holds.
const (
	SearchesPerSecond, ListingsPerSecond, ListingWindow = 20, 20, 5
	ChangesPerSecond, ChangeWindow                      = 1, 60
	WebhookBodyBytes                                    = 1 << 20
)
