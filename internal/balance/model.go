package balance

// Unknown marks a size or a rate that no broker has reported.
const Unknown = -1

// Cluster is the planner's input. Plan does not modify it, so its slices may be shared with a metadata image. The order of brokers and partitions
// does not affect the result, but partitions that are sorted by topic and index save a sort.
type Cluster struct {
	Brokers    []Broker // a broker that has replicas and is not listed counts as Down, in an unknown rack
	Partitions []Partition
}

// BrokerState says whether a broker is running.
type BrokerState uint8

// The states of a broker.
const (
	// Live brokers are registered, unfenced and not shutting down.
	Live BrokerState = iota
	// Down brokers are expected to return. They keep their replicas unless they are draining, and receive none.
	Down
	// Lost brokers are not expected to return. Their replicas are created again on other brokers.
	Lost
)

// Broker describes one broker.
type Broker struct {
	ID       int32
	Rack     string // brokers without a rack count as one rack
	State    BrokerState
	Draining bool  // all replicas must leave the broker
	Cordoned bool  // the broker receives no replicas, and gives up replicas only if it is draining, lost or short of disk space
	Dirs     []Dir // the online log directories; empty if unknown, in which case disk space does not limit the broker
}

// Dir describes the volume of a log directory.
type Dir struct {
	Path     string
	Capacity int64 // bytes; zero or Unknown if not reported
	Used     int64 // capacity minus usable bytes, so it includes files other than logs
	Cordoned bool  // the broker creates no replicas in this directory
}

// Partition describes one partition.
type Partition struct {
	Topic    string
	Index    int32
	Replicas []int32 // the first is the preferred leader
	ISR      []int32
	Leader   int32 // -1 if there is none
	// Failed lists the brokers whose replica is not expected to return, for example because of a failed log directory. It is replaced like a replica on a
	// lost broker.
	Failed []int32
	// Dirs has, for each replica, the index of its directory in Broker.Dirs, or Unknown. It may be nil, and is needed only for brokers with several
	// directories.
	Dirs []int

	// Bytes is the size of one replica on local disk, without segments that exist only in tiered storage. It may be Unknown.
	Bytes int64
	// ProduceRate and FetchRate are the bytes per second that clients write and read, without replication. Each may be Unknown.
	ProduceRate, FetchRate int64

	// Frozen partitions are never planned, for example because a reassignment is in progress.
	Frozen bool
	// Target is the replica list that a frozen partition will have when its reassignment completes, or nil. The planner counts the partition there, and
	// reserves disk space for the target replicas that are not yet in sync.
	Target []int32
	// Excluded is set if the topic has opted out of balancing. Its replicas still leave lost and draining brokers, because an operator expects data to
	// stay replicated and a decommission to finish. No other goal changes the partition.
	Excluded bool
	// LeaderRacks lists the racks in which the preferred leader should be. Empty means any rack.
	LeaderRacks []string
	// Former optionally lists brokers that the partition was recently moved from. Only RackPlacement, ReplicationFactor and Drain move it back.
	Former []int32
}

// Defaults for the zero values of Options.
const (
	DefaultTolerance     = 0.10
	DefaultDiskThreshold = 0.80
	DefaultMinTraffic    = 256 << 10
)

// Options adjusts the planner. The zero value pursues all of the controller's goals with the defaults.
type Options struct {
	// Goals limits the plan to these goals; nil means all except ReplicaBytes. Goals that are left out cause no moves, but the safety rules for racks and
	// disks still apply.
	Goals []Goal
	// Tolerance is the deviation from a broker's even share, as a fraction of that share, beyond which the planner acts.
	Tolerance float64
	// ExactCounts balances replica and leader counts to within one, regardless of Tolerance.
	ExactCounts bool
	// DiskThreshold is the used fraction of a log directory above which replicas leave it. Only ReplicationFactor and Drain may fill a
	// directory beyond it, as a last resort, and by at most half of the remaining space.
	DiskThreshold float64
	// MinTraffic is the deviation from a broker's even share of traffic, in bytes per second, that is too small to act on.
	MinTraffic int64
	// ReplicationFactor is the number of replicas that each partition should have; 0 keeps the current number.
	ReplicationFactor int
	// Force makes ReplicationFactor and Drain carry out an operator's request even if a partition has no leader.
	Force bool
}

// Goal is a reason to move a partition. Its value is stable, so it can be stored and shown.
type Goal string

// The goals, in priority order.
const (
	RackPlacement     Goal = "rack-placement"
	ReplicationFactor Goal = "replication-factor" // replace lost replicas, and apply Options.ReplicationFactor
	Drain             Goal = "drain"
	DiskUsage         Goal = "disk-usage"
	ReplicaCount      Goal = "replica-count"
	ReplicaBytes      Goal = "replica-bytes" // even out the bytes per broker; if it is selected, it replaces ReplicaCount
	LeaderRacks       Goal = "leader-racks"
	LeaderCount       Goal = "leader-count"
	NetworkTraffic    Goal = "network-traffic"
)

// Result is the planner's output.
type Result struct {
	// Moves has at most one entry per partition. Moves that restore the replication factor come first, and the others follow in the priority order of
	// their goals. Every subset of the moves is safe to execute, in any order.
	Moves []Move
	// Before and After have one entry per broker, sorted by ID. Reassignments in progress count as complete in both.
	Before, After []Load
	// Violations lists what remains wrong after all moves. Their number is proportional to the number of brokers, not of partitions.
	Violations []Violation
	// Staged reports that planning again after these moves may yield more, for example because disk space is not used until the moves have freed it.
	Staged bool
}

// Move changes the replica list of a partition. If To starts with another broker than From, the caller should elect that broker as leader once the
// reassignment is complete.
type Move struct {
	Topic     string
	Partition int32
	From, To  []int32
	Goal      Goal
	Reason    string // of the first change, if several goals or brokers contributed; for example "broker 4 is lost"
	Bytes     int64  // to copy, summed over the new replicas; 0 if the replicas are only reordered; Unknown if the partition's size is
}

// Load is what a broker hosts.
type Load struct {
	Broker   int32
	Replicas int
	Leaders  int   // partitions for which the broker is the preferred leader
	Bytes    int64 // sum of the known sizes
	Traffic  int64 // bytes per second in and out, including replication, from the known rates
	// UnknownSizes and UnknownRates count the replicas that are missing from Bytes and Traffic.
	UnknownSizes, UnknownRates int
}

// ViolationKind classifies a violation. Its value is stable.
type ViolationKind string

// The kinds of violation.
const (
	TooFewRacks       ViolationKind = "too-few-racks"       // a partition has most replicas in one rack, or none in its leader racks
	RackUnavailable   ViolationKind = "rack-unavailable"    // the brokers that would spread a partition better cannot receive a replica now
	TooFewBrokers     ViolationKind = "too-few-brokers"     // every broker that could receive a replica already has one
	NoDiskSpace       ViolationKind = "no-disk-space"       // no suitable broker has enough disk space
	PartitionTooLarge ViolationKind = "partition-too-large" // a single partition exceeds a broker's share of traffic
	NoSource          ViolationKind = "no-source"           // a partition has no live, in-sync leader to copy from
	Uneven            ViolationKind = "uneven"              // the plan leaves a broker outside the tolerance
)

// Violation is a goal that the planner cannot reach.
type Violation struct {
	Kind   ViolationKind
	Goal   Goal
	Broker int32 // -1 if the violation is not about one broker
	// Partitions is the number of affected partitions, or 0 if the violation is about the broker as a whole. Topic and Partition name the first of them.
	Partitions int
	Topic      string
	Partition  int32
	Message    string
}
