// Package envelope encrypts values that must be readable again: webhook payloads, and the secrets of sources. So the state
// machine, the log, snapshots and backups contain only ciphertext.
//
// # Keys
//
//	key-encryption key (KEK)   in a file that the operator gives to every node; never in the log
//	data key                   one per tenant, created when it is first needed; in the log, wrapped by a KEK
//	message key                one per message, derived from the data key; never stored
//
// All encryption is AES-256-GCM with random nonces of 96 bits. With such nonces, one key is safe for only 2^32 messages,
// and a busy tenant reaches that number in weeks. So a data key never encrypts a message directly. Each message has its own
// key, which HKDF-SHA-256 (RFC 5869) derives from the data key and from 16 random bytes that are stored with the message.
//
// # Binding
//
// A wrapped data key can be unwrapped only for its tenant, and a ciphertext can be decrypted only for the purpose that was
// named when it was encrypted. So an attacker who can write to the log but has no KEK cannot swap wrapped keys or
// ciphertexts. Tenants are identified by their public ids, which are random and unique across all clusters. Nothing is
// bound to the cluster's id, because a backup must be readable in a cluster with another id.
//
// # Rotation
//
// The first KEK of the file is the current one: it wraps (encrypts) data keys. All KEKs of the file can unwrap them. To
// rotate, add a new KEK as the first one on all nodes, and run `syllecta kek rewrap`, which wraps each data key with the new
// KEK. Keep the old KEK as long as a backup needs it. Values that were encrypted with data keys need no change.
//
// [KEKs.Unwrap] finds the KEK by the id that is stored with a wrapped key. A [Vault] uses the KEKs that the file has now, and
// caches unwrapped keys.
package envelope
