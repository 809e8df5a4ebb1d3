package config

import (
	"slices"
	"time"

	"kvorum/config/jaas"
	"kvorum/internal/kafka"
)

// Node is the parsed and validated server.properties of a node. It is immutable after ParseNode returns.
type Node struct {
	ID kafka.NodeID

	// Controller reports whether the node has the controller role. Broker is nil if the node does not have the broker role.
	Controller bool
	Broker     *Broker

	// Listeners holds the controller listeners, in the order of controller.listener.names. Brokers connect to the first one. It is empty on a
	// broker-only node.
	Listeners []Listener
	// ControllerListener is the first entry of controller.listener.names, which every node uses to reach the controllers. Voters and BootstrapServers
	// hold the addresses.
	ControllerListener Listener
	// InterBrokerListener is the name of the listener for traffic between brokers and for requests from controllers to brokers.
	InterBrokerListener string
	// Peers holds, by listener name, the Apache Kafka client properties with which this node connects to the TLS or SASL listeners of other nodes. The
	// properties include passwords.
	Peers map[string]map[string]string
	// Voters is controller.quorum.voters and BootstrapServers is controller.quorum.bootstrap.servers. One of them may be empty.
	Voters           []Voter
	BootstrapServers []Endpoint
	Raft             Raft

	// LogDirs lists the log directories. MetadataLogDir is the directory that holds __cluster_metadata-0.
	LogDirs        []string
	MetadataLogDir string
	// DefaultLogDir is true if no config sets LogDirs, which then holds the default of log.dir. That directory is in /tmp, so only a node that already has
	// data there may use it.
	DefaultLogDir bool

	Metadata    Metadata
	Cluster     ClusterRules
	Connections Connections
	// Quotas, MutationQuotas and ReplicationQuotas are the measurement windows for client quotas, controller mutation quotas and replication throttles.
	Quotas, MutationQuotas, ReplicationQuotas QuotaWindow

	// Authorizer reports whether StandardAuthorizer is enabled. SuperUsers holds the principals in super.users ("User:name").
	Authorizer                bool
	SuperUsers                []string
	AllowEveryoneIfNoACLFound bool

	Audit Audit

	// Tokens configures delegation tokens.
	Tokens DelegationTokens

	// Migration is nil if zookeeper.metadata.migration.enable is false.
	Migration *Migration

	// DiskMinFree and DiskReserve are the free space threshold and the reserved space for each log directory's disk, in bytes. Zero disables either one.
	// A DiskMinFree of -1 follows the size and the write rate of the disk.
	DiskMinFree, DiskReserve int64
	// DiskStallTimeout is how long a write may be outstanding before its disk counts as stalled. 0 disables stall detection.
	DiskStallTimeout time.Duration

	// MetricsListener is nil if the HTTP listener is disabled. MetricsTLS is nil if that listener does not use TLS.
	MetricsListener *Endpoint
	MetricsTLS      *TLS
	// Console reports whether the HTTP listener also serves the console. ConsoleChanges reports whether the console can change the cluster.
	Console, ConsoleChanges bool
	// ConsoleClusterName names the cluster in the console, or is empty.
	ConsoleClusterName string
	// ConsoleRegistry is the path of the console's schema registry properties file, or empty if there is none.
	ConsoleRegistry string
	// ConsoleURL is the console's URL at a reverse proxy.
	ConsoleURL PublicURL
	// ConsoleOAuth is the OpenID Connect provider for console login, or nil if there is none.
	ConsoleOAuth *ConsoleOAuth
	// MaxRequestBytes is the maximum size of a request.
	MaxRequestBytes int64
	// SlowRequest is the duration at which a request is logged as slow. Zero disables the slow request log.
	SlowRequest time.Duration

	// Static holds the unparsed configs, with the node ID under both node.id and broker.id. It is the lowest layer of Layers.
	Static map[string]string
	// Repeated lists the properties that override an earlier line with the same name. The caller should log them at startup.
	Repeated Properties
	// WithoutEffect lists the configs that are set but have no effect on this node. The caller should log them at startup so that none is ignored
	// silently.
	WithoutEffect []string
	// Resolver resolves the placeholders in dynamic configs. It is nil unless the Node comes from LoadNode.
	Resolver *Resolver

	jaasFile jaas.File
}

// Directories returns all directories of the node, starting with the metadata log directory.
func (n *Node) Directories() []string {
	others := slices.DeleteFunc(slices.Clone(n.LogDirs), func(dir string) bool { return dir == n.MetadataLogDir })
	return append([]string{n.MetadataLogDir}, others...)
}

// Listener is an address on which the node listens.
type Listener struct {
	Name string
	// Bind is the bind address. An empty host means all interfaces.
	Bind Endpoint
	// Advertised is the address that clients and other nodes use. Its host is empty if none is given in advertised.listeners, listeners or (for a
	// controller) controller.quorum.voters, which means this machine's fully qualified name. Its port is 0 if Bind's port is 0, which means the port
	// that the operating system assigns.
	Advertised Endpoint
	// Security is the listener's protocol from listener.security.protocol.map. TLS and SASL hold the details, and are nil if the protocol does not use
	// them.
	Security kafka.SecurityProtocol
	TLS      *TLS
	SASL     *SASL
}

// At returns the endpoint of a node that has this listener at the given address.
func (l Listener) At(address Endpoint) kafka.Endpoint {
	return kafka.Endpoint{Listener: l.Name, Host: address.Host, Port: address.Port, Security: l.Security}
}

// Raft configures the communication between controllers.
type Raft struct {
	// Listener is nil for a single-controller quorum without a Raft listener.
	Listener *Endpoint
	// Voters is empty if this node is the only controller.
	Voters []Voter
	// The TLS files are either all set or all empty. They can be empty only if all Raft addresses are loopback addresses.
	CertificateFile, KeyFile, CAFile string

	// AutoJoin makes a new controller add itself as a voter.
	AutoJoin bool

	RTT            time.Duration
	ElectionTicks  int
	HeartbeatTicks int
}

// TLS reports whether Raft connections are encrypted and authenticated.
func (r Raft) TLS() bool { return r.CertificateFile != "" }

// Metadata configures when snapshots of the metadata log are taken and deleted.
type Metadata struct {
	SnapshotBytes    int64         // bytes of records since the last snapshot
	SnapshotInterval time.Duration // 0 disables time-based snapshots
	RetentionBytes   int64         // negative means no limit
	Retention        time.Duration // negative means no limit
	MaxIdleInterval  time.Duration // interval between no-op records; 0 disables them
	Authors          bool          // record the author of each change in the log
}

// ClusterRules holds the configs that govern the active controller's decisions.
type ClusterRules struct {
	BrokerSessionTimeout time.Duration

	NumPartitions            int32
	DefaultReplicationFactor int16 // 0 if it is not set
	DeleteTopicEnable        bool

	AutoLeaderRebalance           bool
	LeaderImbalanceCheckInterval  time.Duration
	UncleanLeaderElectionInterval time.Duration
	// UncleanRecovery is unclean.recovery.manager.enabled. UncleanRecoveryTimeout is how long a recovery waits for replicas that do not respond.
	UncleanRecovery        bool
	UncleanRecoveryTimeout time.Duration

	// PropagationMaxWait is the maximum time that a response waits for the brokers to apply a change. Zero disables the wait.
	PropagationMaxWait time.Duration
	// FenceOnDeath is kvorum.broker.fence.on.death.
	FenceOnDeath bool
	// HangTimeout is kvorum.broker.hang.timeout.ms. Zero disables hang detection.
	HangTimeout time.Duration
	// MaxInflight limits the number of requests that wait for their records to commit.
	MaxInflight int
}

// DelegationTokens configures delegation tokens (KIP-48).
type DelegationTokens struct {
	// Secret is the key from which tokens are derived. Tokens are disabled if it is empty. It must not be logged.
	Secret string
	// MaxLifetime is the maximum lifetime of a token. Expiry is the time after which a token must be renewed.
	MaxLifetime, Expiry time.Duration
}

// QuotaWindow is the window over which a rate is measured: Samples samples of duration Length each.
type QuotaWindow struct {
	Samples int
	Length  time.Duration
}

// Connections holds the connection limits of the listeners.
type Connections struct {
	Max      int
	MaxPerIP int
	MaxIdle  time.Duration // negative means no limit

	// Hosts holds the per-host limits by IP address or host name (max.connections.per.ip.overrides). Rate is the number of new connections per second
	// that a listener accepts (max.connection.creation.rate), or 0 for no limit.
	Hosts map[string]int
	Rate  float64

	// MaxQueuedRequestBytes limits the total size of the requests in memory. -1 selects the listener's built-in budget.
	MaxQueuedRequestBytes int64
}
