package types

// RewrappedKeys is the result of encrypting the tenants' data keys with the current key-encryption key.
type RewrappedKeys struct {
	// KEK is the id of the current key-encryption key.
	KEK string `json:"kek"`
	// Rewrapped is the number of data keys that this request encrypted with the current key-encryption key.
	Rewrapped int64 `json:"rewrapped"`
	// Remaining is the number of data keys that are left to rewrap. Repeat the request until it is 0.
	Remaining int64 `json:"remaining"`
	// Unreadable are the data keys that the node cannot decrypt, at most 100.
	Unreadable []UnreadableKey `json:"unreadable"`
	// MoreUnreadable is the number of further data keys that the node cannot decrypt, beyond the ones in Unreadable.
	MoreUnreadable int64 `json:"moreUnreadable,omitzero"`
	// UncheckedNodes are the ids of the nodes that may lack the current key-encryption key. They are down, or do not report
	// their keys.
	UncheckedNodes []string `json:"uncheckedNodes,omitzero"`
}

// UnreadableKey is a data key that the node cannot decrypt.
type UnreadableKey struct {
	// Tenant is the tenant's slug.
	Tenant string `json:"tenant"`
	// Detail says why the node cannot decrypt the data key.
	Detail string `json:"detail"`
}

// KEKCheck asks whether the nodes can decrypt data keys.
type KEKCheck struct {
	// DataKeys are encrypted data keys from a backup, in Base64, by the id of their tenant. One data key for each
	// key-encryption key is enough.
	DataKeys map[string]string `json:"dataKeys" required:"true" maxItems:"64" maxBytes:"1024"`
}

// KEKFit compares the key-encryption keys that a backup needs with the keys that the nodes have.
type KEKFit struct {
	// Needed are the ids of the keys that the backup needs.
	Needed []string `json:"needed"`
	// Nodes are the members of the cluster.
	Nodes []NodeKEKs `json:"nodes"`
	// Warning explains in words which nodes lack a key, or may lack one. It is absent if every node has every key.
	Warning string `json:"warning,omitzero"`
}

// NodeKEKs are the key-encryption keys of a node.
type NodeKEKs struct {
	// NodeID is the id of the node.
	NodeID string `json:"nodeId"`
	// Known is false if the node's keys are unknown, because the node was never reached or its release does not report them.
	Known bool `json:"known"`
	// Has lists the ids of the node's keys.
	Has []string `json:"has"`
	// Lacks lists the ids of the needed keys that the node does not have. The node that responds to the request also tries
	// to decrypt the data keys. So its list includes an id even if it has a key with that id, but that key is the wrong one.
	Lacks []string `json:"lacks"`
}
