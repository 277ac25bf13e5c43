package types

// RewrappedKeys says what was done to encrypt the tenants' data keys with the current key-encryption key.
type RewrappedKeys struct {
	// KEK is the id of the current key-encryption key.
	KEK string `json:"kek"`
	// Rewrapped is the number of data keys that are now encrypted with it.
	Rewrapped int64 `json:"rewrapped"`
	// Remaining is the number of data keys for further requests.
	Remaining int64 `json:"remaining"`
	// Unreadable are the data keys that the node cannot decrypt, at most 100.
	Unreadable []UnreadableKey `json:"unreadable"`
	// MoreUnreadable is the number of such data keys that Unreadable leaves out.
	MoreUnreadable int64 `json:"moreUnreadable,omitzero"`
	// UncheckedNodes are the ids of the nodes that may lack the key, because they are down or name no keys.
	UncheckedNodes []string `json:"uncheckedNodes,omitzero"`
}

// UnreadableKey is a data key that the node cannot decrypt.
type UnreadableKey struct {
	// Tenant is the tenant's slug.
	Tenant string `json:"tenant"`
	// Detail says why the node cannot decrypt it.
	Detail string `json:"detail"`
}

// KEKCheck asks whether the nodes can decrypt data keys.
type KEKCheck struct {
	// DataKeys are encrypted data keys out of a backup, in Base64, by the id of their tenant. One for each key-encryption key is enough.
	DataKeys map[string]string `json:"dataKeys" required:"true" maxItems:"64" maxBytes:"1024"`
}

// KEKFit compares the key-encryption keys that a backup needs with those that the nodes have.
type KEKFit struct {
	// Needed are the ids of the keys that the backup needs.
	Needed []string `json:"needed"`
	// Nodes are the members of the cluster.
	Nodes []NodeKEKs `json:"nodes"`
	// Warning says, for people, which nodes lack a key or may lack one. It is absent if every node has every key.
	Warning string `json:"warning,omitzero"`
}

// NodeKEKs are the key-encryption keys of a node.
type NodeKEKs struct {
	// NodeID is the id of the node.
	NodeID string `json:"nodeId"`
	// Known is false if the node was never reached, or runs a release that does not name its keys.
	Known bool `json:"known"`
	// Has are the ids of the node's keys.
	Has []string `json:"has"`
	// Lacks are the ids of the needed keys that the node lacks. The node that responds also names an id under which it has another key.
	Lacks []string `json:"lacks"`
}
