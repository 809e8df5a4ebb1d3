package config

// metadataKeys defines the configs of the metadata log and of the active controller's policies.
var metadataKeys = table(ScopeNode, []Key{
	{Name: "metadata.log.dir", Type: String, Default: unset, Effect: OnController,
		Doc: "Directory of the metadata log. If it is not set, the first directory in log.dirs is used."},
	{Name: "metadata.log.max.record.bytes.between.snapshots", Type: Long, Default: is("20971520"), Valid: atLeast(1), Effect: OnController,
		Doc: "Number of bytes written to the metadata log after which a new snapshot is taken."},
	{Name: "metadata.log.max.snapshot.interval.ms", Type: Long, Default: is("3600000"), Valid: atLeast(0), Effect: OnController,
		Doc: "Maximum time between snapshots if there are new records. 0 disables time-based snapshots."},
	{Name: "metadata.max.retention.bytes", Type: Long, Default: is("104857600"), Effect: OnController,
		Doc: "Combined size of the metadata log and snapshots above which the oldest are deleted. -1 means no limit."},
	{Name: "metadata.max.retention.ms", Type: Long, Default: is("604800000"), Effect: OnController,
		Doc: "Age after which old snapshots, and the log that precedes them, are deleted. -1 means no limit."},
	{Name: "metadata.max.idle.interval.ms", Type: Int, Default: is("500"), Valid: atLeast(0), Effect: OnController,
		Doc: "Interval at which an idle active controller writes no-op records. 0 disables them."},
	{Name: "metadata.log.segment.bytes", Type: Int, Default: is("1073741824"), Valid: atLeast(8388608), Effect: Ignored,
		Doc: "Segment size of Apache Kafka's metadata log; kvorum keeps the log in a single store."},
	{Name: "metadata.log.segment.ms", Type: Long, Default: is("604800000"), Effect: Ignored,
		Doc: "Maximum segment age of Apache Kafka's metadata log; kvorum keeps the log in a single store."},
	{Name: "internal.metadata.log.segment.bytes", Type: Int, Default: unset, Effect: Ignored, Internal: true,
		Doc: "Metadata log segment size for Apache Kafka's own tests."},
	{Name: "internal.metadata.max.batch.size.in.bytes", Type: Int, Default: is("8388608"), Effect: Ignored, Internal: true,
		Doc: "Maximum metadata batch size for Apache Kafka's own tests."},
	{Name: "internal.metadata.delete.delay.millis", Type: Long, Default: is("60000"), Effect: Ignored, Internal: true,
		Doc: "Delay before metadata files are deleted, for Apache Kafka's own tests."},
	{Name: "controller.performance.sample.period.ms", Type: Long, Default: is("60000"), Valid: atLeast(100), Effect: Ignored,
		Internal: true, Doc: "Period at which Apache Kafka's controller logs event timing statistics."},
	{Name: "controller.performance.always.log.threshold.ms", Type: Long, Default: is("2000"), Valid: atLeast(0), Effect: Ignored,
		Internal: true, Doc: "Duration above which Apache Kafka's controller always logs an event."},
	{Name: "auto.leader.rebalance.enable", Type: Boolean, Default: is("true"), Effect: OnController,
		Doc: "Periodically moves leadership back to the preferred replicas."},
	{Name: "leader.imbalance.check.interval.seconds", Type: Long, Default: is("300"), Valid: atLeast(1), Effect: OnController,
		Doc: "Interval between checks for partitions that are not led by their preferred replica."},
	{Name: "unclean.leader.election.enable", Type: Boolean, Default: is("false"), Scopes: clusterWide, Effect: OnController,
		Doc: "Allows a replica outside the ISR to become leader as a last resort, which can lose acknowledged records."},
	{Name: "unclean.leader.election.interval.ms", Type: Long, Default: is("300000"), Valid: atLeast(1), Effect: OnController,
		Internal: true, Doc: "Interval between checks for leaderless partitions that are eligible for an unclean election."},
	{Name: "unclean.recovery.manager.enabled", Type: Boolean, Default: is("true"), Effect: OnController, OnlyIfSet: true,
		Doc: "Compares the replicas' logs to elect a leader when no replica is certain to hold every committed record (KIP-966). " +
			"If it is not set, this applies to partitions whose replicas are all on kvorum brokers. An explicit true applies it to every " +
			"partition. With false, elections follow Apache Kafka's rules and can lose acknowledged records. Use the same value on every controller."},
	{Name: "unclean.recovery.strategy", Type: String, Default: is("Balanced"), Valid: oneOf("None", "Balanced", "Aggressive"),
		Scopes: clusterWide, Effect: OnController, OnlyIfSet: true, Doc: "Recovery strategy to use if unclean.recovery.manager.enabled is true. " + recoveryDoc},
	{Name: "unclean.recovery.timeout.ms", Type: Long, Default: is("300000"), Valid: atLeast(0), Effect: OnController, OnlyIfSet: true,
		Doc: "Maximum time that an Aggressive recovery waits for a first log report if unclean.recovery.manager.enabled is explicitly true. " +
			"Otherwise it waits at most 5 seconds. A Balanced recovery has no timeout."},
	{Name: "num.partitions", Type: Int, Default: is("1"), Valid: atLeast(1), Effect: OnController,
		Doc: "Default number of partitions for a new topic."},
	{Name: "default.replication.factor", Type: Int, Default: is("3"), Effect: OnController,
		Doc: "Replication factor of a new topic. " + fewerBrokersDoc},
	{Name: "min.insync.replicas", Type: Int, Default: is("1"), Valid: atLeast(1), Scopes: clusterWide, Effect: OnController,
		Doc: "Minimum ISR size for a write with acks=all to succeed. " + defaultMinISRDoc},
	{Name: "delete.topic.enable", Type: Boolean, Default: is("true"), Effect: OnController,
		Doc: "Allows topics to be deleted."},
	{Name: "auto.create.topics.enable", Type: Boolean, Default: is("true"), Effect: OnBroker,
		Doc: "Automatically creates a topic when a client requests one that does not exist."},
	{Name: "create.topic.policy.class.name", Type: Class, Default: unset, Effect: Rejected,
		Instead: "guardrails (`kvorum guardrail`)", Doc: "Java class that validates topic creation requests."},
	{Name: "alter.config.policy.class.name", Type: Class, Default: unset, Effect: Rejected,
		Instead: "guardrails (`kvorum guardrail`)", Doc: "Java class that validates config changes."},
	{Name: "controlled.shutdown.enable", Type: Boolean, Default: is("true"), Effect: OnBroker,
		Doc: "Makes a broker transfer its partition leaderships before it shuts down."},
})

// recoveryDoc is the shared description of the node and topic configs named unclean.recovery.strategy.
const recoveryDoc = "Balanced waits until every replica has reported its log and elects the best one. Aggressive elects the best " +
	"reachable replica, which can lose records. None leaves the election to an operator. " +
	"If this config is not set and unclean.leader.election.enable is true, the strategy is Aggressive."
