package config

// The names of the balancer's topic configs.
const (
	BalancerExclude     = "kvorum.balancer.exclude"
	BalancerLeaderRacks = "kvorum.balancer.leader.racks"
)

// balancerKeys defines the balancer's configs. The balancer acts on the whole cluster, so they cannot be set for a single broker.
var balancerKeys = table(ScopeNode|ScopeCluster, []Key{
	{Name: "kvorum.balancer.mode", Type: String, Default: is("advise"), Valid: oneOf("off", "advise", "auto"), Effect: OnController,
		Doc: "What the balancer on the active controller does. With advise, it reports a plan and changes nothing. With auto, it runs the plan. With off, it " +
			"does not evaluate the cluster. Leaving auto cancels the moves in progress. A decommission proceeds in every mode."},
	{Name: "kvorum.balancer.interval.ms", Type: Int, Default: is("60000"), Valid: between(50, 86400000), Effect: OnController,
		Doc: "Interval at which the balancer collects the brokers' loads and evaluates the cluster. Its waiting periods, such as the wait after a broker " +
			"restart, are multiples of this interval."},
	{Name: "kvorum.balancer.broker.down.ms", Type: Long, Default: is("900000"), Valid: atLeast(0), Effect: OnController,
		Doc: "How long a broker must be down before the balancer restores the replication factor of its partitions on other brokers. Until then, the " +
			"balancer assumes a restart and starts no moves. The replicas of a failed log directory are replaced after the same time."},
	{Name: "kvorum.balancer.disk.threshold.percent", Type: Int, Default: is("80"), Valid: between(1, 99), Effect: OnController,
		Doc: "Disk usage above which the balancer moves replicas off a broker. Only a move off a lost or decommissioned broker " +
			"may take another broker above it, at most halfway to 100%. A broker above it does not pause the work that frees space."},
	{Name: "kvorum.balancer.throttle.bytes.per.second", Type: Long, Default: is("52428800"), Valid: between(1024, 1<<40), Effect: OnController,
		Doc: "Maximum rate at which each broker sends and receives existing data for the balancer's moves. The balancer lowers the rate while replicas " +
			"fall out of sync."},
	{Name: "kvorum.balancer.max.moves", Type: Int, Default: is("50"), Valid: between(1, 500), Effect: OnController,
		Doc: "Maximum number of the balancer's partition reassignments that copy data at the same time."},
	{Name: "kvorum.balancer.max.moves.per.broker", Type: Int, Default: is("5"), Valid: between(1, 500), Effect: OnController,
		Doc: "Maximum number of the balancer's partition reassignments for which one broker sends or receives data at the same time."},
})

// Balancer holds the effective values of the balancer's configs.
type Balancer struct {
	Mode                        string
	IntervalMs, BrokerDownMs    int64
	DiskThresholdPercent        int
	ThrottleBytesPerSecond      int64
	MaxMoves, MaxMovesPerBroker int
}

// Balancer returns the balancer's configs.
func (l Layers) Balancer() Balancer {
	return Balancer{
		Mode:                   l.value(nodeIndex["kvorum.balancer.mode"]).String(),
		IntervalMs:             l.Number("kvorum.balancer.interval.ms"),
		BrokerDownMs:           l.Number("kvorum.balancer.broker.down.ms"),
		DiskThresholdPercent:   int(l.Number("kvorum.balancer.disk.threshold.percent")),
		ThrottleBytesPerSecond: l.Number("kvorum.balancer.throttle.bytes.per.second"),
		MaxMoves:               int(l.Number("kvorum.balancer.max.moves")),
		MaxMovesPerBroker:      int(l.Number("kvorum.balancer.max.moves.per.broker")),
	}
}

// BalancerTopic holds the values of a topic's balancer configs.
type BalancerTopic struct {
	Exclude     bool
	LeaderRacks []string
}

// BalancerTopicOf returns the balancer configs among a topic's own configs. An invalid value counts as unset.
func BalancerTopicOf(configs map[string]string) BalancerTopic {
	exclude, _ := Layers{}.Topic(configs, BalancerExclude)
	racks, _ := Layers{}.Topic(configs, BalancerLeaderRacks)
	return BalancerTopic{Exclude: exclude.Bool, LeaderRacks: racks.List}
}

// isClusterOnly reports whether a config can be set cluster-wide but not for a single broker.
func isClusterOnly(name string) bool {
	k := nodeIndex[name]
	return k != nil && k.Scopes&(ScopeCluster|ScopeBroker) == ScopeCluster
}
