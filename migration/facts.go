package migration

import (
	"strings"
	"time"

	"kvorum/internal/kafka"
	"kvorum/migration/settings"
	"kvorum/migration/znode"
)

// Facts is the input of a plan: the znodes and the responses of the brokers and of the new controllers.
type Facts struct {
	Connect  string // zookeeper.connect, as given by the caller
	Snapshot *znode.Snapshot
	// ReadTime is how long it took to read ZooKeeper, and Nodes is the number of znodes read.
	ReadTime time.Duration
	Nodes    int
	// Secret is true if password.encoder.secret was provided and used to decrypt the passwords. Decryption failures are listed in Conversion.
	Secret     bool
	Conversion []znode.Problem
	Records    int // number of records that the metadata copy will write
	// Large lists the znodes that exceed ZooKeeper's default size limit, with their sizes.
	Large []string

	ClusterFacts
	// Replicas is empty after a KRaft controller has claimed ZooKeeper.
	Replicas ReplicaFacts
	// Controllers is nil if no controllers were specified.
	Controllers *ControllerFacts
}

// ClusterFacts holds the information collected from the brokers, in either ZooKeeper or KRaft mode.
type ClusterFacts struct {
	Brokers []BrokerFacts
	Formats FormatFacts
	Clients ClientFacts
	Catalog CatalogFacts
}

// CatalogFacts describes __remote_log_metadata. It is empty if the brokers do not use tiered storage or have not created the topic.
type CatalogFacts struct {
	Configs map[string]string // the topic's effective configs
	Trimmed []int32           // partitions whose log start offset is above 0
	Err     error
}

// BrokerFacts holds the information that one broker reports about itself.
type BrokerFacts struct {
	ID      kafka.BrokerID
	Version string // inferred from the supported API versions, such as "v3.9"
	// Configs holds every config that has a value, and Static holds the configs set in server.properties. Brokers never return the values of passwords.
	Configs map[string]string
	Static  map[string]string
	// Dynamic holds the per-broker and cluster-wide dynamic configs that are in effect.
	Dynamic map[string]string
	// Hidden holds the configs in Static that are not passwords but whose values the broker still withholds. These are configs defined by an authorizer
	// or another plugin.
	Hidden map[string]bool
	// Settings holds the configs that the controllers also apply.
	Settings settings.Node
	// Err is non-nil if the broker could not be queried.
	Err error
}

// FormatFacts describes the message format of the first batch of each partition.
type FormatFacts struct {
	Old     []string // partitions whose first batch has magic 0 or 1
	Unknown int      // number of non-empty partitions whose first batch could not be read
	Err     error    // cause of Unknown, or nil if Unknown is 0
}

// ControllerFacts holds the information that the new KRaft controllers report.
type ControllerFacts struct {
	ClusterID string
	Active    kafka.NodeID
	Voters    int
	// IDs lists the voters and the other registered controllers.
	IDs []kafka.NodeID
	// Settings holds the inherited configs of every voter.
	Settings []settings.Node
	// OnlyInLog lists the metadata that exists in the metadata log during dual write but not in ZooKeeper. Each entry includes the reason.
	OnlyInLog []string
	Err       error
}

// config returns the value of a broker config, or "" if it is not set.
func (b *BrokerFacts) config(key string) string { return b.Configs[key] }

// logDirs returns the broker's log directories.
func (b *BrokerFacts) logDirs() []string {
	dirs := b.config("log.dirs")
	if dirs == "" {
		dirs = b.config("log.dir")
	}
	var out []string
	for dir := range strings.SplitSeq(dirs, ",") {
		if dir = strings.TrimSpace(dir); dir != "" {
			out = append(out, dir)
		}
	}
	return out
}

// protocol returns the broker's inter.broker.protocol.version.
func (b *BrokerFacts) protocol() string { return b.config("inter.broker.protocol.version") }
