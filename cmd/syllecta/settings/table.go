package settings

import (
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
	"github.com/syllecta/syllecta/fsm"
)

// setting describes one setting of a node, and is a row of the variable `table`. It defines the setting's flag, its
// environment variable, its key in the configuration file, its help text, and the check of its value.
type setting struct {
	name    string   // as a flag, without the dashes
	unit    string   // the kind of value, in one word; it selects the spellings that Plain accepts
	def     string   // the default, spelled as a user would
	allowed string   // the values that are allowed, for the help and for errors
	usage   string   // one sentence, in lower case and without the full stop
	alias   string   // a second, older environment name; "" for none
	choices []string // the values for shell completion, if there are few
	list    bool     // may be repeated, or given as a comma list
	boolean bool     // as a flag it needs no value
	number  bool     // the value is an integer

	// set stores a value in the node's settings, and reports whether the value is allowed. It expects the canonical
	// spelling, which [setting.plain] returns.
	set func(value string) bool
	// shown removes the secrets from a value. It is nil if the setting's values never contain secrets.
	shown func(value string) string
	// equal returns the value that must be the same on all nodes. It is nil if nodes may differ in this setting.
	equal func() string
	// onlyPresenceEqual is true if equal reports only whether the setting is set, so that its values may differ.
	onlyPresenceEqual bool
}

// show returns a value without its secrets, for errors and the log.
func (s setting) show(value string) string {
	if s.shown == nil {
		return value
	}
	return s.shown(value)
}

// env returns the setting's name in the environment.
func (s setting) env() string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(s.name, "-", "_"))
}

// key returns the setting's name in the configuration file.
func (s setting) key() string { return strings.ReplaceAll(s.name, "-", "_") }

// help returns the description of the setting's flag.
func (s setting) help() string {
	def := s.def
	if def == "" {
		def = "none"
	}
	usage := s.usage
	switch {
	case s.onlyPresenceEqual:
		usage += "; must be set on all nodes or on none"
	case s.equal != nil:
		usage += "; must be equal on all nodes"
	}
	text := usage + "; " + s.allowed + " (default " + def + ") [" + s.env()
	if s.alias != "" {
		text += " or " + s.alias
	}
	return text + "]"
}

// settingNamed returns the row with that flag name.
func settingNamed(name string) (setting, bool) {
	for _, s := range table {
		if s.name == name {
			return s, true
		}
	}
	return setting{}, false
}

const (
	envPrefix = "SYLLECTA_"

	maxTTLSeconds = fsm.MaxTTLMs / 1000
	filesTogether = "a path (set node-ca-file, node-cert-file and node-key-file together)"
	minDiskFloor  = 1 << 20
	maxDiskFloor  = 1 << 50

	maxMemoryLimit = 1 << 50
	maxRequestRate = 1_000_000
)

// subjects has the headings of the help. Each key names the first setting under its heading.
var subjects = map[string]string{
	"data-dir":              "This node",
	"http-addr":             "Addresses",
	"node-ca-file":          "Encrypted connections",
	"bootstrap":             "Membership",
	"backup-dir":            "Backups",
	"secrets-dir":           "Tokens and keys",
	"callback-allow-cidr":   "Webhook deliveries",
	"max-record-body-bytes": "Records",
	"followers":             "HTTP API and Backoffice",
	"raft-multiplier":       "Raft, disk and memory",
	"log-level":             "Logging",
}

// table lists all settings, for code that only reads their descriptions and sets no values, such as the help.
var table = new(Node).table()

// table returns every setting of `syllecta server`, in the order of its help. The set function of each row writes to n.
func (n *Node) table() []setting {
	return []setting{
		freeText("data-dir", "directory", "", "a path, which is required",
			"directory in which this node stores its identity, Raft log and snapshots", &n.Cluster.DataDir),
		identifier("node-id", "",
			"ID of this node; defaults to the ID in its certificate or data directory, or else to a new random ID", &n.Cluster.NodeID),
		identifier("cluster-name", cluster.DefaultClusterName, "name of the cluster; nodes with a different cluster name are rejected",
			&n.Cluster.ClusterName),

		address("http-addr", "127.0.0.1:4000", false, "address on which the public HTTP API listens", &n.HTTPAddr),
		{
			name: "http-advertise", unit: "url", allowed: "a URL or host:port, but no wildcard address such as 0.0.0.0",
			usage: "address that clients and other nodes use to reach this node's API; defaults to http-addr",
			set:   n.setHTTPAdvertise,
		},
		address("redis-addr", "", true,
			"address on which the Redis-compatible endpoint listens, for use with Redis lock libraries; disabled by default", &n.RedisAddr),
		address("raft-addr", "127.0.0.1:4100", false, "address on which this node listens for Raft traffic from other nodes",
			&n.Cluster.RaftAddr),
		address("raft-advertise", "", true, "address that other nodes use to reach this node's Raft port; defaults to raft-addr",
			&n.Cluster.RaftAdvertise),
		address("gossip-addr", "127.0.0.1:4200", true,
			"address on which this node listens for gossip, over TCP and UDP; set it to \"\" to run a single node without gossip",
			&n.Cluster.GossipAddr),
		address("gossip-advertise", "", true, "address that other nodes use to reach this node's gossip port; defaults to gossip-addr",
			&n.Cluster.GossipAdvertise),

		freeText("node-ca-file", "file", "", filesTogether,
			"PEM file containing the CA certificates that sign this cluster's node certificates", &n.Cluster.NodeCAFile),
		freeText("node-cert-file", "file", "", filesTogether,
			"PEM file containing the node certificate, which identifies the cluster and the node for mutual TLS (mTLS) between nodes",
			&n.Cluster.NodeCertFile),
		freeText("node-key-file", "file", "", filesTogether+", and only its owner may read it",
			"PEM file containing the private key of the node certificate", &n.Cluster.NodeKeyFile),
		freeText("http-cert-file", "file", "", "a path, set together with http-key-file",
			"PEM file containing the TLS certificate that the API uses to serve HTTPS", &n.HTTPCertFile),
		freeText("http-key-file", "file", "", "a path, set together with http-cert-file, and only its owner may read it",
			"PEM file containing the private key of the HTTP API's certificate", &n.HTTPKeyFile),
		freeText("gossip-key-file", "file", "", "a file that only its owner can read, with one key of 32 bytes in base64 per line",
			"file containing the gossip encryption keys; the first key is used to encrypt, and any key can decrypt",
			&n.Cluster.GossipKeyFile),
		toggle("allow-public-plaintext",
			"allow HTTP, the Redis-compatible endpoint, Raft and gossip to listen on non-loopback addresses without encryption",
			&n.AllowPublicPlaintext),

		toggle("bootstrap",
			"create a new single-node cluster, unless the data directory or the file cluster-id (see secrets-dir) shows that the node has had one; other nodes can join later",
			&n.Bootstrap),
		integer("bootstrap-expect", "nodes", 0, 0, cluster.MaxBootstrapExpect,
			"number of nodes that bootstrap a new cluster together (use the same number on each), unless they have had a cluster, as with bootstrap; with 0, the node only joins an existing cluster",
			&n.Cluster.BootstrapExpect),
		{
			name: "join", unit: "host:port", list: true, set: n.setJoin,
			allowed: "a host or IP address, a colon and a port; for several, repeat the flag or use commas",
			usage: "Raft addresses of other nodes, which this node contacts to find the cluster; a host name may stand for several nodes, " +
				"and the node's own address is ignored",
		},
		toggle("non-voter", "join as a non-voter, which replicates all data but never votes", &n.Cluster.NonVoter),
		equal(timeOf(&n.Cluster.PromoteAfter), duration("promote-after", cluster.DefaultPromoteAfter, 100*time.Millisecond, time.Hour,
			"how long a new member must be healthy and caught up before it is promoted to a voter", &n.Cluster.PromoteAfter)),
		integer("max-feature-level", "level", 0, 0, fsm.MaxFeatureLevel,
			"highest feature level that the cluster can move to, which must be at least "+
				strconv.Itoa(fsm.BaseLevel)+", or 0 for no limit; "+
				"set it before an upgrade so that you can roll back, because a higher level changes the formats and rules that all members use",
			&n.Cluster.MaxFeatureLevel),

		freeText("backup-dir", "directory", "", "a path",
			"directory for scheduled backups; set this or backup-url to enable scheduled backups", &n.Cluster.BackupDir),
		{
			name: "backup-url", unit: "url", set: n.setBackupURL, shown: shownIf(bucket.Parse),
			allowed: "s3://bucket/prefix, without a host or credentials",
			usage:   "S3 or S3-compatible bucket for scheduled backups; credentials are read from the standard AWS environment variables and files",
		},
		duration("backup-every", cluster.DefaultBackupEvery, time.Second, 720*time.Hour, "interval between scheduled backups",
			&n.Cluster.BackupEvery),
		integer("backup-keep", "backups", cluster.DefaultBackupKeep, 1, 10_000, "number of backups to keep; older backups are deleted",
			&n.Cluster.BackupKeep),
		integer("backup-keep-bytes", "bytes", 0, 0, 1<<50,
			"maximum total size of the backups in backup-dir, although the latest backup is always kept; with 0, backups on the same disk "+
				"as the data use at most half of the space that would be free without them",
			&n.Cluster.BackupKeepBytes),
		toggle("backup-bucket-rotates", "never delete backups from the bucket; enable this if a lifecycle rule deletes them",
			&n.Cluster.BackupBucketRotates),
		toggle("backup-compress", "compress scheduled backups with zstd", &n.Cluster.BackupCompress),
		{
			name: "backup-encrypt-to", unit: "key", list: true, set: n.setBackupRecipients, shown: shownIf(parseRecipients),
			allowed: "an age public key, as printed by age-keygen -y, and never a secret key; for several, " +
				"repeat the flag or use commas",
			usage: "public key (recipient) for encrypting scheduled backups with the age tool; without a recipient, backups are not encrypted",
		},
		{
			name: "backup-recipients-file", unit: "file", set: n.setBackupRecipientsFile, shown: shownUnlessIdentity,
			allowed: "the path of a file with one age public key per line",
			usage:   "file containing additional age recipients for scheduled backups",
		},
		{
			name: "s3-endpoint", unit: "url", set: n.setS3Endpoint, shown: shownIf(bucket.ParseEndpoint),
			allowed: "an http or https URL without a user or a path",
			usage:   "URL of the S3-compatible service; defaults to AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, or else to AWS",
		},
		freeText("s3-region", "region", "", "a name, such as eu-central-1",
			"region of the bucket; defaults to AWS_REGION or AWS_DEFAULT_REGION, or else is detected automatically", &n.S3.Region),
		toggle("s3-instance-role",
			"use the IAM role of this machine, container or pod if the AWS environment variables and files provide no credentials",
			&n.S3.InstanceRole),

		freeText("secrets-dir", "directory", "", "a path, which admin-token-file and kek-file override",
			"directory containing the admin-token and kek files; with bootstrap, the node creates both, and an api-key file for the first tenant; "+
				"a member writes the file cluster-id there (under systemd, in /var/lib/syllecta-cluster), so keep it off the data disk",
			&n.SecretsDir),
		freeText("admin-token-file", "file", "", "a file of at least 16 bytes that only its owner can read",
			"file containing the admin token; without a token, the admin API is disabled", &n.AdminTokenFile),
		freeText("operator-token-file", "file", "", "a file of at least 16 bytes that only its owner can read",
			"file containing a read-only token for \"syllecta doctor\", \"syllecta cluster status\" and the Backoffice's Cluster page",
			&n.OperatorTokenFile),
		freeText("kek-file", "file", "",
			"a file that is the same on all nodes and that only its owner can read, with an id, a colon and 32 bytes in base64 per line",
			"file containing the key-encryption keys for webhooks; the first key is used to encrypt, and any key can decrypt; without this "+
				"file, the node cannot store secrets or payloads",
			&n.KEKFile),
		{
			name: "callback-allow-cidr", unit: "cidr", list: true, set: n.setCallbackAllowCIDR, equal: setOf(&n.CallbackAllowCIDR),
			allowed: "a CIDR range, such as 10.1.0.0/16; for several, repeat the flag or use commas",
			usage: "private address ranges to which events can be delivered, on any port and with or without TLS; by default, events are " +
				"delivered only to public addresses over HTTPS, to prevent server-side request forgery (SSRF)",
		},
		equal(valueOf(&n.CallbackAllowListeners), toggle("callback-allow-listeners",
			`allow "syllecta listen" to fetch events; these deliveries bypass callback-allow-cidr and callback-proxy`,
			&n.CallbackAllowListeners)),
		{
			name: "callback-ports", unit: "port", list: true, def: "443", set: n.setCallbackPorts, equal: setOf(&n.CallbackPorts),
			allowed: "numbers from 1 to 65535; for several, repeat the flag or use commas",
			usage:   "ports to which events can be delivered on public addresses",
		},
		{
			name: "callback-proxy", unit: "url", set: n.setCallbackProxy, shown: shownProxy, equal: n.hasCallbackProxy, onlyPresenceEqual: true,
			allowed: "an http or https URL without a path, such as http://user:password@10.0.0.5:3128, " +
				"with special characters in the password percent-encoded",
			usage: "outgoing HTTP proxy for all deliveries, and for fetching PayPal's certificates; HTTP_PROXY is ignored",
		},
		freeText("callback-proxy-password-file", "file", "", "a file that only its owner can read",
			"file containing the password for the user in callback-proxy", &n.CallbackProxyPasswordFile),
		equal(valueOf(&n.CallbackProxyResolves), toggle("callback-proxy-resolves",
			"send destination host names to callback-proxy instead of IP addresses that the node has checked; the proxy must then block "+
				"private addresses itself",
			&n.CallbackProxyResolves)),
		equal(valueOf(&n.KeepLoopbackAnswers), toggle("keep-loopback-answers",
			"let tenants see error responses from destinations on this machine; intended for development", &n.KeepLoopbackAnswers)),
		equal(valueOf(&n.KeepPrivateAnswers), toggle("keep-private-answers",
			"let tenants see error responses from destinations in callback-allow-cidr; any tenant can then read the error responses of any "+
				"service in those ranges", &n.KeepPrivateAnswers)),
		equal(valueOf(&n.Cluster.HoldDeliveries), toggle("hold-deliveries",
			"hold all webhook deliveries while this node is the leader, for example during a restore drill", &n.Cluster.HoldDeliveries)),
		equal(valueOf(&n.API.MaxRecordBodyBytes), withAlias("IDEMPOTENCY_MAX_RECORD_BODY_BYTES",
			integer("max-record-body-bytes", "bytes", api.DefaultMaxRecordBodyBytes, 1, fsm.MaxBodyBytes,
				"maximum size of a saved result's body, up to 1MiB", &n.API.MaxRecordBodyBytes))),
		equal(timeOf(&n.API.MaxRecordTTL), withAlias("IDEMPOTENCY_MAX_RECORD_TTL_SECONDS",
			span("max-record-ttl-seconds", "seconds", api.DefaultMaxRecordTTL, time.Second, 1, maxTTLSeconds,
				"maximum TTL that a request can set", &n.API.MaxRecordTTL))),
		equal(timeOf(&n.API.DefaultTTL), span("default-ttl-seconds", "seconds", api.DefaultTTL, time.Second, 1, maxTTLSeconds,
			"TTL of a result or an unprotected lock if the request does not specify one", &n.API.DefaultTTL)),
		equal(timeOf(&n.API.DefaultLease),
			span("default-lock-ms", "milliseconds", api.DefaultLease, time.Millisecond, fsm.MinLeaseMs, fsm.MaxLeaseMs,
				"lease duration of a lock if the request does not specify one", &n.API.DefaultLease)),
		choice("followers", string(api.FollowersRedirect), []string{string(api.FollowersRedirect), string(api.FollowersForward)},
			"how a follower passes claims, batches and reads to the leader; it forwards other writes in both modes; "+
				"setting --public-url changes the default to forward",
			(*string)(&n.API.Followers)),
		equal(timeOf(&n.API.RequestTimeout), duration("request-timeout", api.DefaultRequestTimeout, 100*time.Millisecond, 5*time.Minute,
			"maximum time to process a request, excluding any wait that the request itself asks for", &n.API.RequestTimeout)),
		integer("max-connections", "connections", api.DefaultMaxConnections, 1, 1_000_000,
			"maximum number of concurrent HTTP connections; a single client address can use up to three quarters of them",
			&n.API.MaxConnections),
		integer("failed-auth-per-second", "requests", api.DefaultFailedAuthPerSecond, 0, maxRequestRate,
			"rate limit for failed authentication attempts from one address, per second, with bursts of up to five times as many; 0 means no limit",
			&n.API.FailedAuthPerSecond),
		integer("requests-per-address", "requests", 0, 0, maxRequestRate,
			"rate limit for each client address, in requests per second, with bursts of up to twice as many; 0 means no limit",
			&n.API.RequestsPerAddress),
		{
			name: "backoffice", unit: "bool", def: "true", allowed: "true or false", choices: []string{"true", "false"}, boolean: true,
			usage: "serve the Backoffice (the web UI) on this node; requires an admin token", set: n.setBackoffice,
		},
		{
			name: "public-url", unit: "url", set: n.setPublicURL, equal: n.publicURL,
			allowed: "an http or https URL with a host and without a path, because the cluster needs its own host name or port",
			usage:   "URL at which users and providers reach the cluster, for example through a load balancer; defaults to the host of each request",
		},
		{
			name: "trusted-proxies", unit: "cidr", list: true, set: n.setTrustedProxies,
			allowed: "an address or a range, such as 10.0.0.5 or 10.1.0.0/16, but not all addresses; for several, " +
				"repeat the flag or use commas",
			usage: "proxies whose X-Forwarded-For header is trusted to identify the client, for the audit log and per-address limits",
		},
		equal(timeOf(&n.API.SessionIdle), duration("session-idle", api.DefaultSessionIdle, time.Minute, 12*time.Hour,
			"idle timeout of a Backoffice session, measured from the last click", &n.API.SessionIdle)),

		equal(valueOf(&n.Cluster.RaftMultiplier), integer("raft-multiplier", "factor", 1, 1, cluster.MaxRaftMultiplier,
			"factor by which all Raft timeouts are multiplied; increase it for slow networks or machines that stall", &n.Cluster.RaftMultiplier)),
		integer("snapshot-threshold", "entries", cluster.DefaultSnapshotThreshold, 16, 100_000_000, "number of log entries between snapshots",
			&n.Cluster.SnapshotThreshold),
		duration("scrub-after", cluster.DefaultScrubAfter, time.Second, 30*24*time.Hour,
			"how long this node waits after a deletion before it rewrites the files that contained the data", &n.Cluster.ScrubAfter),
		choice("log-store", logstore.Auto, logstore.Kinds,
			"storage engine for this node's Raft log; auto keeps the one that the data directory already uses, and chooses "+
				logstore.Default+" for a new directory",
			&n.Cluster.LogStore),
		toggle("flush-first",
			"when this node is the leader, flush each log entry to disk before replicating it instead of in parallel; this is slower, and "+
				"no more durable",
			&n.Cluster.FlushFirst),
		duration("store-deadline", cluster.DefaultStoreDeadline, 100*time.Millisecond, 5*time.Minute,
			"maximum duration of a disk operation; if it is exceeded, the process exits so that another node can become the leader",
			&n.Cluster.StoreDeadline),
		integer("disk-free-floor-bytes", "bytes", cluster.DefaultDiskFreeFloor, minDiskFloor, maxDiskFloor,
			"minimum free disk space; below it, the node rejects claims and webhooks", &n.Cluster.DiskFreeFloor),
		integer("memory-limit-bytes", "bytes", 0, 0, maxMemoryLimit,
			"memory budget; at 80% usage, the node rejects claims and webhooks; 0 uses the cgroup, rlimit or machine limit",
			&n.MemoryLimit),

		choice("log-level", "info", []string{"debug", "info", "warn", "error"}, "minimum severity of the messages to log", &n.LogLevel),
		choice("log-format", "auto", []string{"auto", "text", "json"},
			"log format; auto uses text in a terminal, and json otherwise", &n.LogFormat),
	}
}
