package lint

// planFile is where this is, for messages.
const planFile = "internal/lint/house.go"

// house is the plan of the house, from the ground to the top: every package stands in
// it once, with the packages that it may import. A package can be given only what stands
// before it, so that no arrow of the import graph leads up, whatever a row says.
//
// A new package goes to the floor that says what it is, as low as its imports let it. If
// it wants something from above, that has a part that belongs below: what both use is
// moved down, or comes in as a value or a function from whoever wires the two.
var house = []floor{
	{open, "ground: values, formats and the machine, for everybody above", []row{
		pure("internal/kafka"),
		pure("internal/invariant"),
		pure("internal/problem"),
		pure("internal/planted"),
		pure("internal/sorting"),
		room("internal/testcert"),
		room("internal/testleak"),
		room("internal/testseeds"),
		room("internal/testoauth"),
		room("internal/testkdc"),
		room("internal/clock"),
		room("internal/clock/jump"),
		room("internal/diskspace"),
		room("internal/histogram"),
		room("internal/textfile"),
		room("internal/vfs"),
		room("internal/vfs/powerloss"),
		pure("protocol/errors"),
		pure("broker/group/past"), // why groups rebalance: brokers remember it, and admin shows it
		room("protocol/batch"),
		pure("security/jaas"),
		pure("config"),
		pure("metadatalog/record"),
		room("metadatalog/record/gen"),
	}},
	{named, "metadata: the log, and the state that it folds to", []row{
		room("snapshot"), // files of records: what they mean is known above
		room("metadatalog"),
		room("metadatalog/nodedir"),
		pure("metadatalog/image"),
		pure("metadatalog/describe", "metadatalog/image"), // what only reads an image is answered alike by controllers and brokers
		pure("metadatalog/replay", "metadatalog/image"),
		room("metadatalog/loader", "metadatalog/image", "metadatalog/replay", "snapshot"),
		pure("security", "metadatalog/image"),
		pure("security/principal"),
		pure("security/stores"),
		pure("security/kerberos"),
		pure("security/sasl", "security/kerberos"),
		pure("security/jwt", "security/sasl"),
		room("security/login", "security/kerberos", "security/principal", "security/stores"), // of clients; listeners have listener/secure
		room("security/oidc", "security/jwt", "security/login"),                              // people who log in by a browser
		room("security/authority", "security/stores"),
	}},
	{named, "wire: connections to and from other processes", []row{
		pure("protocol"),
		room("protocol/link", "protocol", "security/login"), // other nodes are entered as clients enter a cluster
		pure("listener/quota", "metadatalog/image"),         // client quotas are read where they are stored
		room("listener", "listener/quota", "protocol"),
		room("listener/secure", "listener", "metadatalog/image", "protocol", "security", "security/jwt", "security/kerberos", "security/login",
			"security/principal", "security/sasl", "security/stores"),
		room("listener/auditfile", "listener", "protocol"),
		room("listener/meter", "listener", "protocol"), // Prometheus behind the events of listeners, which know nothing of it
	}},
	{named, "controllers", []row{
		pure("quorum/raft/rules"), // the replicated state machine; quorum/raft applies it to a store
		room("quorum/raft", "quorum/raft/rules", "metadatalog", "metadatalog/nodedir"),
		pure("quorum/voters"), // how the quorum changes: the log decides, raft follows
		pure("quorum/controller", "metadatalog/describe", "metadatalog/image", "protocol"), // for requests of kvorum's own
		pure("quorum/core", "quorum/controller", "quorum/voters", "listener/quota", "metadatalog/image", "metadatalog/replay", "protocol"),
		room("quorum", "quorum/controller", "quorum/core", "quorum/raft", "quorum/voters", "listener", "metadatalog", "metadatalog/describe",
			"metadatalog/image", "metadatalog/loader", "metadatalog/replay", "protocol", "protocol/link", "security", "snapshot"),
	}},
	{named, "brokers: they know controllers by the wire alone", []row{
		pure("broker/incarnation"),                   // the startup rules, which the simulator also uses
		pure("broker/peerlog"),                       // one broker asks, one answers, by the same rules
		pure("broker/recovery", "metadatalog/image"), // what brokers promise when a new quorum is begun; admin asks for it
		pure("broker/metadata/core", "broker/peerlog", "broker/recovery"),
		room("broker/metadata", "broker/metadata/core", "broker/incarnation", "broker/recovery", "metadatalog", "metadatalog/image",
			"metadatalog/loader", "metadatalog/nodedir", "protocol/link", "snapshot"),
		room("broker/controllers", "broker/metadata/core", "protocol", "protocol/link"), // the way to the active one
		room("broker/producerid"),
		room("broker/courier"),
		pure("broker/lifecycle/core"),
		room("broker/lifecycle", "broker/lifecycle/core", "broker/incarnation", "metadatalog/image", "metadatalog/nodedir"),
		room("broker/storage/checkpoint"),
		pure("broker/storage/producer"),
		room("broker/storage", "broker/storage/checkpoint", "broker/storage/producer", "metadatalog/nodedir"),
		pure("broker/replica/core"),
		room("broker/replica", "broker/replica/core", "broker/storage", "broker/storage/producer",
			"listener/quota", "metadatalog/image"), // replication is metered as clients are
		pure("broker/statelog/core"),
		room("broker/statelog", "broker/statelog/core"),
		room("broker/statelog/memlog", "broker/statelog/core"),
		pure("broker/group/assignor"),
		pure("broker/group/kind", "broker/group/assignor", "broker/statelog/core", "metadatalog/image"),
		pure("broker/group/consumer", "broker/group/assignor", "broker/group/kind", "broker/statelog/core"),
		pure("broker/group/streams", "broker/group/kind", "broker/statelog/core", "metadatalog/image"),
		pure("broker/group/share", "broker/group/assignor", "broker/group/kind", "broker/statelog/core"),
		pure("broker/group", "broker/group/assignor", "broker/group/consumer", "broker/group/kind", "broker/group/share", "broker/group/streams",
			"broker/statelog/core", "protocol"),
		pure("broker/txn", "broker/statelog/core", "protocol"),
		pure("broker/share/core"),
		pure("broker/sharestate", "broker/group/kind", "broker/statelog/core", "metadatalog/image"),
		room("broker/share", "broker/courier", "broker/replica", "broker/share/core", "broker/sharestate", "broker/storage", "metadatalog/image"),
		room("broker/coordinator", "broker/group", "broker/group/consumer", "broker/group/share", "broker/group/streams",
			"broker/sharestate", "broker/statelog", "broker/statelog/core", "metadatalog/image"),
		room("broker/persister", "broker/courier", "broker/sharestate", "broker/statelog", "broker/statelog/core", "metadatalog/image"),
		room("broker/transactions", "broker/courier", "broker/statelog", "broker/statelog/core", "broker/txn"),
		room("broker/handler", "broker/coordinator", "broker/group", "broker/group/share", "broker/group/streams", "broker/peerlog", "broker/recovery",
			"broker/replica", "broker/share", "broker/share/core", "broker/sharestate", "broker/statelog", "broker/storage", "broker/storage/producer",
			"broker/txn", "listener", "metadatalog/describe",
			"metadatalog/image", "protocol", "security"),
		room("broker", "broker/controllers", "broker/coordinator", "broker/courier", "broker/group", "broker/group/consumer", "broker/group/share",
			"broker/group/streams", "broker/handler", "broker/incarnation", "broker/lifecycle", "broker/lifecycle/core", "broker/metadata",
			"broker/metadata/core", "broker/persister", "broker/producerid", "broker/share", "broker/share/core", "broker/sharestate",
			"broker/recovery", "broker/replica", "broker/statelog", "broker/statelog/core", "broker/storage", "broker/storage/producer", "broker/transactions",
			"broker/txn", "listener", "listener/quota", "listener/secure",
			"metadatalog/image", "metadatalog/loader", "metadatalog/nodedir", "metadatalog/replay", "protocol", "protocol/link"),
	}},
	{named, "migration: from ZooKeeper, and from Apache's controllers", []row{
		pure("migration/znode"),
		room("migration/zk", "migration/znode", "security/login"),
		pure("migration/export", "migration/znode"),
		pure("migration/brokerconfig", "metadatalog/image"), // a broker's server.properties, for plan and command alike
		pure("migration/convert", "migration/znode", "metadatalog/image"),
		pure("migration", "migration/brokerconfig", "migration/convert", "migration/znode", "metadatalog/image"),
		room("migration/kraft", "migration", "migration/convert", "metadatalog/image"),
		room("migration/mirror", "migration/convert", "migration/zk", "migration/znode", "metadatalog/image"),
		pure("migration/driver", "migration/znode"),
		pure("migration/progress", "migration/driver"),
		pure("migration/zkbroker/control", "metadatalog/image"),
		room("migration/zkbroker", "migration/zkbroker/control", "metadatalog/image", "protocol/link"),
		room("migration/run", "migration/convert", "migration/driver", "migration/mirror", "migration/zk", "migration/zkbroker",
			"migration/zkbroker/control", "migration/znode", "metadatalog/image", "protocol/link"),
	}},
	{named, "node: the floors below, wired to one process", []row{
		room("node/dashboards"),
		room("node", "node/dashboards", "broker", "broker/controllers", "quorum", "quorum/controller", "quorum/core", "quorum/raft",
			"listener", "listener/auditfile", "listener/meter", "listener/quota", "listener/secure", "metadatalog", "metadatalog/image", "metadatalog/nodedir",
			"migration/driver", "migration/progress", "migration/run", "migration/zk", "protocol", "protocol/link", "security", "security/login"),
	}},
	{named, "doors: what people and programs call", []row{
		pure("admin/declared", "protocol"), // topics as code: admin reads the cluster and carries out the plan
		pure("admin/schemas/jsontext"),
		pure("admin/schemas/jsonvalue"),
		room("admin/schemas/jsonschema", "admin/schemas/jsonvalue"),
		pure("admin/schemas/avro", "admin/schemas/jsontext", "admin/schemas/jsonvalue"),
		pure("admin/schemas/protobuf", "admin/schemas/jsontext", "admin/schemas/jsonvalue"),
		room("admin/schemas", "admin/schemas/avro", "admin/schemas/jsonschema", "admin/schemas/jsonvalue", "admin/schemas/protobuf", "security/login"),
		room("admin", "admin/declared", "admin/schemas", "broker/recovery", "broker/statelog", "broker/storage", "broker/storage/checkpoint", "metadatalog",
			"metadatalog/image", "metadatalog/loader", "metadatalog/nodedir", "metadatalog/replay", "migration", "migration/convert", "migration/export",
			"migration/kraft", "migration/mirror", "migration/progress", "migration/zk", "migration/znode", "protocol", "protocol/link",
			"quorum/raft", "security", "security/login", "snapshot"),
		pure("console/markup"),
		room("console", "admin", "console/markup", "migration/progress", "security/login", "security/oidc"),
		room("broker/kvorumtest", "admin", "node", "listener", "metadatalog/image", "metadatalog/nodedir", "protocol",
			"quorum/controller"), // its path is promised
		room("cmd/kvorum", everything),
	}},
	{named, "tests of the whole", []row{
		room("internal/lint"),
		room("internal/slowlink"),
		room("internal/testlog", "metadatalog", "quorum/raft", "quorum/raft/rules"), // the interface that it implements in raft's place
		room("sim", everything),
		room("integration/kit/...", everything),
		room("integration/...", everything),
	}},
}

// floor is a part of the house, and what its packages have in common.
type floor struct {
	open bool // everybody above may use its packages without naming them
	what string
	rows []row
}

// The floors are open, or their packages are named by who uses them.
const (
	open  = true
	named = false
)

// row is a package's place in the house.
type row struct {
	dir  string // "x/..." stands for every package below x that has no row of its own
	uses []string
	pure bool
	open bool
}

// everything lets a package import all that stands before it.
const everything = "..."

func room(dir string, uses ...string) row { return row{dir: dir, uses: uses} }

// pure is a room for packages that decide by values alone: time, randomness and the
// outside world come in as arguments, so that a decision can be replayed, tested by the
// million and simulated. What it imports of this module is pure, too, or in lent.
func pure(dir string, uses ...string) row { return row{dir: dir, uses: uses, pure: true} }
