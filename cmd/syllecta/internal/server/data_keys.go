package server

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cluster"
)

// forgetDataKeys runs until ctx ends. The vault keeps the tenants' data keys in memory after it has decrypted them. Once a
// second, forgetDataKeys makes the vault drop the keys of deleted tenants.
func forgetDataKeys(ctx context.Context, vault *envelope.Vault, node *cluster.Node) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			dir := node.Directory()
			vault.Forget(func(tenant string) bool { return dir.TenantByName(tenant) == nil })
		}
	}
}
