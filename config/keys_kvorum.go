package config

// kvorumKeys defines the configs that have no Apache Kafka equivalent. Their names have the prefix "kvorum.".
var kvorumKeys = table(ScopeNode, []Key{
	{Name: "kvorum.raft.listener", Type: String, Default: is(""), Valid: addressValid{}, Effect: OnController,
		Doc: "Address (host:port, for example :9094) on which this controller listens for Raft traffic. An empty host binds all interfaces. A single-controller " +
			"quorum does not need it. A non-loopback address requires kvorum.raft.tls.*."},
	{Name: "kvorum.raft.voters", Type: List, Default: is(""), Valid: votersValid{}, Effect: OnController,
		Doc: "Raft addresses of all controllers, including this one, as id@host:port,.... Empty means a single-controller quorum. It is needed for the first " +
			"start and by a controller that joins later; after that, the quorum tracks its own membership. A changed host or port takes effect on restart."},
	{Name: "kvorum.raft.tls.certificate.file", Type: String, Default: is(""), Effect: OnController,
		Doc: "PEM file with the certificate chain that this controller presents to other controllers. A replaced certificate applies to new connections."},
	{Name: "kvorum.raft.tls.key.file", Type: String, Default: is(""), Effect: OnController,
		Doc: "PEM file with the private key for the Raft certificate."},
	{Name: "kvorum.raft.tls.ca.file", Type: String, Default: is(""), Effect: OnController,
		Doc: "PEM file with the CA that signs the controllers' Raft certificates. Use a dedicated CA: any certificate that it has signed can act as any controller."},
	{Name: "kvorum.raft.rtt.ms", Type: Int, Default: is("10"), Valid: between(1, 1000), Effect: OnController,
		Doc: "Length of a Raft tick, roughly the round-trip time between controllers. Use the same value on every controller."},
	{Name: "kvorum.raft.election.ticks", Type: Int, Default: is("30"), Valid: between(5, 1000), Effect: OnController,
		Doc: "Election timeout: the number of ticks without a message from the leader after which a controller starts an election. The actual timeout is " +
			"randomized between one and two times this value. If kvorum.raft.heartbeat.ticks is not 0, this must be at least five times that value."},
	{Name: "kvorum.raft.heartbeat.ticks", Type: Int, Default: is("0"), Valid: between(0, 200), Effect: OnController,
		Doc: "Number of ticks between the leader's heartbeats; 0 means a third of kvorum.raft.election.ticks. An idle controller wakes up at this interval."},
	{Name: "kvorum.metadata.propagation.max.wait.ms", Type: Int, Default: is("1000"), Valid: between(0, 60000), Effect: OnController,
		Doc: "Maximum time that the response to a metadata change waits for every unfenced broker to apply the change, so that a client can find a new topic on " +
			"any broker. 0 disables the wait."},
	{Name: "kvorum.metadata.authors.enable", Type: Boolean, Default: is("true"), Effect: OnController,
		Doc: "Records the principal, client ID and address of each change in the metadata log, for `kvorum metadata blame`. Anyone who can read the metadata log " +
			"can read this information."},
	{Name: "kvorum.broker.fence.on.death", Type: Boolean, Default: is("true"), Effect: OnController,
		Doc: "Fences a broker as soon as the active controller can prove that its process has exited: the broker closed its heartbeat connection, and each of " +
			"its listeners refused a connection twice. Elections that can lose data still wait for broker.session.timeout.ms. If false, a broker is fenced only " +
			"when its session expires, as in Apache Kafka, and is never demoted because of a disk or network fault."},
	{Name: "kvorum.broker.hang.timeout.ms", Type: Int, Default: is("1200"), Valid: between(0, 60000), Effect: OnController,
		Doc: "Time without traffic from a kvorum broker after which the active controller fences it, if the broker does not respond to a probe and " +
			"either its host accepts connections or another broker cannot reach it. " +
			"The timeout doubles for a broker that was fenced this way and then returned. Requires kvorum.broker.fence.on.death. With 0, a " +
			"silent broker is fenced after broker.session.timeout.ms, which always applies to Apache Kafka brokers. Controllers also wait this long for a " +
			"hung active controller before they start an election."},
	{Name: "kvorum.broker.unreachable.timeout.ms", Type: Int, Default: is("1200"), Valid: atLeast(1200), Effect: OnBroker,
		Doc: "How long a leader or follower may be silent and fail probes before this broker reports it to the controllers as unreachable. After the " +
			"same time without controller contact, acks=1 writes wait for the in-sync followers. It should not exceed kvorum.broker.hang.timeout.ms."},
	{Name: "kvorum.replica.slow.follower.ms", Type: Int, Default: is("100"), Valid: atLeast(0), Effect: OnBroker,
		Doc: "Replication latency at which a follower counts as slow. A follower that for 3 seconds takes this long to replicate, and ten times as long as " +
			"another follower, leaves the ISR if max(2, min.insync.replicas) replicas remain. 0 disables the check."},
	{Name: "kvorum.controller.max.inflight", Type: Int, Default: is("1024"), Valid: between(1, 65536), Effect: OnController,
		Doc: "Maximum number of requests that can wait on the active controller for their records to commit. Further requests fail with a retriable error."},
	{Name: "kvorum.serve.without.quorum", Type: Boolean, Default: is("true"), Effect: OnBroker,
		Doc: "Keeps a broker available while no controller is reachable. A restarted broker serves from its local copy of the metadata log if it has lost no " +
			"writes (after a clean shutdown or a process kill). A broker that has a failed log directory or no registration stays up until it can reach a " +
			"controller. A killed broker resumes its previous incarnation. If false, the broker waits for a controller and then exits, as in Apache Kafka."},
	{Name: "kvorum.serve.without.quorum.acks.all", Type: Boolean, Default: is("false"), Effect: OnBroker,
		Doc: "Makes a broker that started without a controller reject writes with acks=0 or acks=1 (NOT_ENOUGH_REPLICAS) until a controller confirms its " +
			"metadata. With stale metadata the broker may act as leader of a partition that has a new leader. Such writes would then be lost, whereas acks=all " +
			"writes are not acknowledged."},
	{Name: "kvorum.serve.without.quorum.acks.one", Type: Boolean, Default: is("false"), Effect: OnBroker,
		Doc: "Makes a leader without controller contact acknowledge acks=1 writes without waiting for its in-sync followers, as in Apache Kafka. " +
			"The records are lost if the leader was isolated or paused and has been replaced."},
	{Name: "kvorum.serve.without.quorum.logins.max.ms", Type: Long, Default: is("-1"), Valid: atLeast(-1), Effect: OnBroker,
		Doc: "How long a broker that cannot reach a controller keeps authenticating SCRAM users and delegation tokens, whose credentials may have been revoked " +
			"since. Super users can always authenticate, and the other brokers must be super users. -1 means no limit."},
	{Name: "kvorum.sasl.password.change.grace.ms", Type: Long, Default: is("900000"), Valid: atLeast(0), Effect: OnController,
		Doc: "How long SCRAM and PLAIN sessions continue after their password was changed. Sessions between nodes continue without a limit."},
	{Name: "kvorum.scrub.interval.ms", Type: Long, Default: is("604800000"), Valid: between(0, 31536000000), Scopes: clusterWide, Effect: OnBroker,
		Doc: "How often the scrubber reads each replica from the device and compares it with the other in-sync replicas. The default is one week. With 0, " +
			"the broker scrubs only at the request of `kvorum cluster scrub` or of another broker."},
	{Name: "kvorum.scrub.bytes.per.second", Type: Long, Default: is("16777216"), Valid: atLeast(1048576), Scopes: clusterWide, Effect: OnBroker,
		Doc: "Limit on the scrubber's read throughput on one broker. The default covers about 10 TB per week. The limit applies to `kvorum cluster scrub` " +
			"only if this config is set."},
	{Name: "kvorum.background.scheduler.enable", Type: Boolean, Default: is("true"), Scopes: clusterWide, Effect: OnBroker,
		Doc: "Whether a broker pauses uploads, remote reads, copies to replicas outside the ISR, log directory moves, compaction and requested scrubs for up " +
			"to half of the time while they compete with producers. Explicit throttles and quotas apply in either case."},
	{Name: "kvorum.disk.min.free.bytes", Type: Long, Default: is("-1"), Valid: atLeast(-1), Effect: OnController,
		Doc: "Free disk space in a log directory below which a broker rejects client writes to that directory and a controller gives up leadership, until free " +
			"space is 25% above the threshold. With -1, it is the largest of 64 MiB, 0.1% of the disk, and 5 seconds of writes at the recent peak rate. Capped at " +
			"1/32 of the disk. The threshold applies once the disk has also had enough space for the reserve. With 0, writes are accepted until the disk is full."},
	{Name: "kvorum.disk.reserve.bytes", Type: Long, Default: is("33554432"), Valid: atLeast(0), Effect: OnController,
		Doc: "Size of the kvorum-reserve file, which reserves disk space in each log directory. The file is released when the disk is full, so that metadata " +
			"writes, deletions and retention can continue. Capped at 1/32 of the disk. It is allocated only from free space above kvorum.disk.min.free.bytes. 0 " +
			"disables the reserve."},
	{Name: "kvorum.disk.stall.timeout.ms", Type: Int, Default: is("4000"), Valid: atLeast(0), Effect: OnController,
		Doc: "How long a write to a log directory or the metadata log directory may be outstanding before the node reports the disk as stalled. An idle " +
			"disk is probed with a small write about every 5 seconds. 0 disables stall detection and the probe. An active controller whose fsync takes " +
			"this long, or 4 seconds with 0, is replaced."},
	{Name: "kvorum.topic.restore.window.ms", Type: Long, Default: is("86400000"), Valid: atLeast(0), Effect: OnBroker,
		Doc: "How long a broker retains the data of a deleted topic for `kvorum topic restore`, unless the broker needs the disk space. " +
			"The default is one day. `kvorum topic purge` and `kvorum topic delete --purge` remove the data immediately. 0 " +
			"disables retention of deleted topics. Use the same value on every broker."},
	{Name: "kvorum.topic.restore.min.free.percent", Type: Int, Default: is("0"), Valid: between(0, 100), Effect: OnBroker,
		Doc: "Percentage of a disk that must be free to retain deleted topics. Below it, the broker immediately purges the oldest ones. With 0, it purges them " +
			"only when client writes or the repair of a replica need the space."},
	{Name: "kvorum.metrics.listener", Type: String, Default: is(""), Valid: addressValid{}, Effect: OnController,
		Doc: "HTTP address (host:port, for example 127.0.0.1:9404) that serves /metrics for Prometheus, /health and /ready. Empty disables the HTTP listener. " +
			"Unless kvorum.metrics.security.protocol is SSL, bind it to loopback or a private cluster network."},
	{Name: "kvorum.console.enable", Type: Boolean, Default: is("false"), Effect: OnController,
		Doc: "Serves the web console on kvorum.metrics.listener. If a broker listener requires authentication, console users log in with credentials for that " +
			"listener. Otherwise anyone who can reach the port can see everything, including records."},
	{Name: "kvorum.console.changes.enable", Type: Boolean, Default: is("false"), Effect: OnController,
		Doc: "Allows the console to change the cluster, within the permissions of the logged-in user. Without authentication, anyone who can reach the port can " +
			"make any change."},
	{Name: "kvorum.console.cluster.name", Type: String, Default: is(""), Effect: OnController,
		Doc: "Name of the cluster in the console's header and on its login page. If it is empty, the header shows the cluster ID."},
	{Name: "kvorum.console.registry.config", Type: String, Default: is(""), Effect: OnController,
		Doc: "Properties file with Confluent schema registry client configs (schema.registry.url, basic.auth.user.info). The console uses the registry's schemas " +
			"to decode records. Empty means no registry."},
	{Name: "kvorum.console.oauth.issuer", Type: String, Default: is(""), Effect: OnController,
		Doc: "Issuer URL (the iss claim) of the OpenID Connect provider for console login. The brokers must accept the provider's tokens on a listener with TLS " +
			"and OAUTHBEARER. Empty disables OpenID Connect login."},
	{Name: "kvorum.console.oauth.client.id", Type: String, Default: is(""), Effect: OnController,
		Doc: "Client ID of the console at the OpenID Connect provider. Also register the redirect URI https://HOST:PORT/login/callback for each node with the " +
			"provider."},
	{Name: "kvorum.console.oauth.client.secret", Type: Password, Default: unset, Effect: OnController,
		Doc: "Client secret of the console at the OpenID Connect provider. Leave it unset for a public client."},
	{Name: "kvorum.console.oauth.scope", Type: String, Default: is(""), Effect: OnController,
		Doc: "Space-separated scopes that the console requests in addition to openid."},
	{Name: "kvorum.console.oauth.ca.file", Type: String, Default: is(""), Effect: OnController,
		Doc: "PEM file with the CAs that verify the OpenID Connect provider's certificate. Empty means the system CAs."},
	{Name: "kvorum.metrics.topics.max", Type: Int, Default: is("1000"), Valid: between(0, 100000), Effect: OnBroker,
		Doc: "Maximum number of topics with per-topic metrics on a broker. Further topics are aggregated as (other)."},
	{Name: "kvorum.metrics.groups.max", Type: Int, Default: is("1000"), Valid: between(0, 100000), Effect: OnBroker,
		Doc: "Maximum number of groups for which a coordinator exports committed offset and lag metrics. 0 disables these metrics."},
	{Name: "kvorum.metrics.partitions.enable", Type: Boolean, Default: is("false"), Effect: OnBroker,
		Doc: "Exports per-partition metrics for offsets, size and segments."},
	{Name: "kvorum.mirror.aws.hosts", Type: List, Default: is(""), Effect: OnBroker,
		Doc: "Host names of the Amazon MSK brokers to which a mirror may authenticate with IAM. An asterisk matches any text. These hosts receive requests " +
			"that are signed with this broker's AWS identity, so list only your own clusters. Empty disables IAM authentication for mirrors."},
	{Name: "kvorum.sasl.oauthbearer.unsecured", Type: Boolean, Default: is("false"), Effect: OnController,
		Doc: "Accepts unsigned OAUTHBEARER tokens. Any client can then claim any identity, so use this only for development."},
	{Name: "kvorum.slow.request.ms", Type: Int, Default: is("1000"), Valid: atLeast(-1), Effect: OnController,
		Doc: "Requests that take at least this long are logged with the duration of each stage. Wait time that the request itself asks for does not count. -1 " +
			"disables the slow request log."},
})
