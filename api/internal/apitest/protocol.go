package apitest

// The names of header fields. Clients and other releases of Syllecta rely on these names.
const (
	RequestIDHeader = "Syllecta-Request-Id"
	HopsHeader      = "Syllecta-Hops"
	LeaderHeader    = "Syllecta-Leader"
)

// OneHop is the header line of a request that a node has forwarded at once.
const OneHop = HopsHeader + ": 1, ageMs=0"

// Limits of the API on which client programs may rely. Rates are limited with token buckets. A window is the size of such a
// bucket in seconds, so a full bucket allows a burst of rate × window requests.
const (
	SearchesPerSecond = 20
	ListingsPerSecond = 20
	ListingWindow     = 5
	ChangesPerSecond  = 1
	ChangeWindow      = 60
	WebhookBodyBytes  = 1 << 20
)
