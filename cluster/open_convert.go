package cluster

import (
	"cmp"
	"log/slog"

	"github.com/syllecta/syllecta/cluster/logstore"
)

// The stores that a log can be converted to.
const (
	LogStoreBolt = logstore.Bolt
	LogStoreWAL  = logstore.WAL
)

// Conversion is the result of ConvertLogStore.
type Conversion = logstore.Conversion

// ConvertOptions are the options of ConvertLogStore.
type ConvertOptions struct {
	DryRun bool // verifies the log, and changes nothing
	// Progress is called with the number of bytes that were copied or verified since its last call. It may be nil.
	Progress func(bytes int64)
	Logger   *slog.Logger // logs repairs; may be nil
}

// ConvertLogStore moves the log in the data directory of a stopped node into another store, see [logstore.Convert].
func ConvertLogStore(dir, to string, o ConvertOptions) (Conversion, error) {
	if o.Progress == nil {
		o.Progress = func(int64) {}
	}
	log := storeLogger(cmp.Or(o.Logger, slog.New(slog.DiscardHandler)))
	return logstore.Convert(dir, logstore.Options{Kind: to, Logger: log, ReadOnly: o.DryRun}, o.Progress)
}
