package harness

import (
	"flag"
	"time"
)

// Every package that starts nodes accepts these flags, so one command can set them for tests of several packages.
var (
	binaryFlag    = flag.String("binary", "", "`path` of the binary to test; none builds it")
	KillsFlag     = flag.Int("kills", 4, "`number` of kills in TestKill and TestBackup, and of clusters in TestBootstrapRaces")
	SeedFlag      = flag.Uint64("seed", 0, "`seed` of TestKill's choices; 0 takes a new one")
	PauseFlag     = flag.Duration("pause", 20*time.Millisecond, "how long clients pause at most between two calls beside faults")
	CutFlag       = flag.Duration("cut", 2*time.Second, "how long TestPartition keeps a node cut off")
	RoundsFlag    = flag.Int("rounds", 1, "how often TestRollingRestart restarts all nodes, and TestHungDisk hangs the leader's disk")
	LoadFlag      = flag.Duration("load", 0, "how long TestLoad runs; 0 skips it")
	RecordsFlag   = flag.Int("records", 0, "how many records TestExpiry restores; 0 skips it")
	KeysFlag      = flag.Int("keys", 60, "how many keys TestContention has many clients claim, twice")
	EventsFlag    = flag.Int("events", 800, "how many events TestWebhooks sends")
	PowerCutsFlag = flag.Int("power-cuts", 3, "`number` of power cuts in TestPowerCuts, for each log store")
	storeFlag     = flag.String("log-store", "auto", "log `store` of all nodes that are started: auto, boltdb or wal")
)
