package lint

// layersFile is the path of this file, for use in messages.
const layersFile = "internal/lint/layers.go"

// architecture lists the layers from bottom to top. Every package appears once, with the packages that it may import. A package may import only
// packages listed before it, whatever its entry says, so no import points upward.
//
// Add a new package to the layer that describes it, as low as its imports allow. If it needs something from a higher layer, either move the shared
// part down, or have the code that wires the two together pass it in as a value or a function.
var architecture = []layer{
	{open, "foundation: values, formats and operating system access, available to all higher layers", []row{
		pure("internal/kafka"),
		pure("internal/invariant"),
		pure("internal/problem"),
		pure("internal/printable"),
		pure("internal/jsonfile"),
		pure("internal/planted"),
		pure("internal/sorting"),
		shell("internal/testcert"),
		shell("internal/testleak"),
		shell("internal/testseeds"),
		shell("internal/testoauth"),
		shell("internal/testkdc"),
		shell("internal/clock"),
		shell("internal/clock/jump"),
		shell("internal/diskspace"),
		shell("internal/histogram"),
		shell("internal/logbuffer"),
		shell("internal/loglimit"),
		shell("internal/textfile"),
		shell("internal/vfs"),
		shell("internal/vfs/powerloss"),
		pure("protocol/errcode"),
		pure("protocol/rebalancelog"), // rebalance reasons, which brokers record and admin displays
		shell("protocol/batch"),
		pure("config/jaas"),
		pure("config"),
		shell("config/external"),
		pure("metadatalog/record"),
		shell("metadatalog/record/gen"),
	}},
	{named, "metadata: the log and the image that it folds to", []row{
		shell("snapshot"), // files of records, which higher layers interpret
		shell("metadatalog"),
		shell("metadatalog/nodedir"),
		pure("metadatalog/image"),
		pure("metadatalog/describe", "metadatalog/image"), // read-only requests that controllers and brokers answer identically from an image
		pure("metadatalog/replay", "metadatalog/image"),
		shell("snapshot/loader", "metadatalog/image", "metadatalog/replay", "snapshot"),
		pure("security", "metadatalog/image"),
		pure("security/principal"),
		pure("security/stores"),
		pure("security/kerberos"),
		pure("security/sasl", "security/kerberos"),
		pure("security/jwt", "security/sasl"),
		shell("security/login", "security/kerberos", "security/principal", "security/stores"), // client side; listeners use listener/secure
		shell("security/oidc", "security/jwt", "security/login"),                              // browser login
		shell("security/authority", "security/stores"),
	}},
	{named, "wire: connections to and from other processes", []row{
		pure("protocol"),
		shell("security/link", "protocol", "security/login"), // a node authenticates to other nodes as a client does
		pure("listener/quota", "metadatalog/image"),          // client quotas are read directly from the image
		shell("listener", "listener/quota", "protocol"),
		shell("listener/secure", "listener", "metadatalog/image", "protocol", "security", "security/jwt", "security/kerberos", "security/login",
			"security/principal", "security/sasl", "security/stores"),
		shell("listener/auditfile", "listener", "protocol"),
		shell("listener/meter", "listener", "protocol"), // exports listener events to Prometheus, so that listeners do not depend on it
	}},
	{named, "controllers", []row{
		pure("quorum/raft/rules"), // the replicated state machine; quorum/raft applies it to a store
		shell("quorum/raft", "quorum/raft/rules", "metadatalog", "metadatalog/nodedir"),
		pure("quorum/voters"), // quorum reconfiguration: the log decides and Raft follows
		pure("quorum/controller", "metadatalog/describe", "metadatalog/image", "protocol"), // protocol is for kvorum-specific requests
		pure("quorum/core", "quorum/controller", "quorum/voters", "listener/quota", "metadatalog/image", "metadatalog/replay", "protocol"),
		shell("quorum", "quorum/controller", "quorum/core", "quorum/raft", "quorum/voters", "listener", "metadatalog", "metadatalog/describe",
			"metadatalog/image", "snapshot/loader", "metadatalog/replay", "protocol", "security/link", "security", "snapshot"),
	}},
	{named, "brokers: they reach controllers only over the wire", []row{
		pure("broker/incarnation"),                         // the startup rules, which the simulator also uses
		pure("broker/peerlog"),                             // rules shared by the requesting and the responding broker
		pure("broker/quorumrecovery", "metadatalog/image"), // the recovery promises of brokers, which admin requests during quorum recovery
		pure("broker/metadata/core", "broker/peerlog", "broker/quorumrecovery"),
		shell("broker/metadata", "broker/metadata/core", "broker/incarnation", "broker/quorumrecovery", "metadatalog", "metadatalog/image",
			"snapshot/loader", "metadatalog/nodedir", "protocol", "security/link", "snapshot"),
		shell("broker/controllers", "broker/metadata/core", "protocol", "security/link"), // connection to the active controller
		shell("broker/producerid"),
		shell("broker/batcher"),
		pure("broker/faults/core", "metadatalog/image", "protocol"),
		shell("broker/faults", "broker/faults/core", "metadatalog/image", "protocol", "security/link"),
		pure("broker/lifecycle/core"),
		shell("broker/lifecycle", "broker/lifecycle/core", "broker/incarnation", "metadatalog/image", "metadatalog/nodedir"),
		shell("broker/storage/checkpoint"),
		pure("broker/storage/producer"),
		shell("broker/storage", "broker/storage/checkpoint", "broker/storage/producer", "metadatalog/nodedir"),
		pure("broker/replica/core"),
		shell("broker/replica", "broker/replica/core", "broker/storage", "broker/storage/producer",
			"listener/quota", "metadatalog/image", "protocol"), // replication is throttled with the same quotas code as clients
		pure("broker/coordinator/statelog/core"),
		shell("broker/coordinator/statelog", "broker/coordinator/statelog/core"),
		shell("broker/coordinator/statelog/memlog", "broker/coordinator/statelog/core"),
		pure("broker/coordinator/group/core/assignor"),
		pure("broker/coordinator/group/core/kind", "broker/coordinator/group/core/assignor", "broker/coordinator/statelog/core", "metadatalog/image"),
		pure("broker/coordinator/group/core/consumer", "broker/coordinator/group/core/assignor", "broker/coordinator/group/core/kind", "broker/coordinator/statelog/core"),
		pure("broker/coordinator/group/core/streams", "broker/coordinator/group/core/kind", "broker/coordinator/statelog/core", "metadatalog/image"),
		pure("broker/coordinator/group/core/share", "broker/coordinator/group/core/assignor", "broker/coordinator/group/core/kind", "broker/coordinator/statelog/core"),
		pure("broker/coordinator/group/core", "broker/coordinator/group/core/assignor", "broker/coordinator/group/core/consumer", "broker/coordinator/group/core/kind", "broker/coordinator/group/core/share", "broker/coordinator/group/core/streams",
			"broker/coordinator/statelog/core", "protocol"),
		pure("broker/coordinator/txn/core", "broker/coordinator/statelog/core", "protocol"),
		pure("broker/share/core"),
		pure("broker/coordinator/share/core", "broker/coordinator/group/core/kind", "broker/coordinator/statelog/core", "metadatalog/image"),
		shell("broker/share", "broker/batcher", "broker/replica", "broker/share/core", "broker/coordinator/share/core", "broker/storage", "metadatalog/image"),
		shell("broker/coordinator/group", "broker/coordinator/group/core", "broker/coordinator/group/core/consumer", "broker/coordinator/group/core/share", "broker/coordinator/group/core/streams",
			"broker/coordinator/share/core", "broker/coordinator/statelog", "broker/coordinator/statelog/core", "metadatalog/image"),
		shell("broker/coordinator/share", "broker/batcher", "broker/coordinator/share/core", "broker/coordinator/statelog", "broker/coordinator/statelog/core", "metadatalog/image"),
		shell("broker/coordinator/txn", "broker/batcher", "broker/coordinator/statelog", "broker/coordinator/statelog/core", "broker/coordinator/txn/core"),
		shell("broker/handler", "broker/coordinator/group", "broker/coordinator/group/core", "broker/coordinator/group/core/share", "broker/coordinator/group/core/streams", "broker/peerlog", "broker/quorumrecovery",
			"broker/replica", "broker/share", "broker/share/core", "broker/coordinator/share/core", "broker/coordinator/statelog", "broker/storage", "broker/storage/producer",
			"broker/coordinator/txn/core", "listener", "metadatalog/describe",
			"metadatalog/image", "protocol", "security"),
		shell("broker", "broker/controllers", "broker/coordinator/group", "broker/batcher", "broker/coordinator/group/core", "broker/coordinator/group/core/consumer", "broker/coordinator/group/core/share",
			"broker/coordinator/group/core/streams", "broker/handler", "broker/incarnation", "broker/lifecycle", "broker/lifecycle/core", "broker/metadata",
			"broker/metadata/core", "broker/coordinator/share", "broker/producerid", "broker/share", "broker/share/core", "broker/coordinator/share/core",
			"broker/quorumrecovery", "broker/replica", "broker/coordinator/statelog", "broker/coordinator/statelog/core", "broker/storage", "broker/storage/producer", "broker/coordinator/txn",
			"broker/coordinator/txn/core", "broker/faults", "broker/faults/core", "listener", "listener/quota", "listener/secure",
			"metadatalog/image", "snapshot/loader", "metadatalog/nodedir", "metadatalog/replay", "protocol", "security/link"),
	}},
	{named, "migration: from ZooKeeper and from Apache Kafka controllers", []row{
		pure("migration/znode"),
		shell("migration/zk", "migration/znode", "security/login"),
		pure("migration/export", "migration/znode"),
		pure("migration/brokerconfig", "metadatalog/image", "security/principal"), // a broker's server.properties, used by both the plan and the command
		pure("migration/convert", "migration/znode", "metadatalog/image"),
		pure("migration", "migration/brokerconfig", "migration/convert", "migration/znode", "metadatalog/image"),
		shell("migration/kraft", "migration", "migration/convert", "metadatalog/image"),
		shell("migration/mirror", "migration/convert", "migration/zk", "migration/znode", "metadatalog/image"),
		pure("migration/driver", "migration/znode"),
		pure("migration/progress", "migration/driver"),
		pure("migration/zkbroker/control", "metadatalog/image"),
		shell("migration/zkbroker", "migration/zkbroker/control", "metadatalog/image", "security/link"),
		shell("migration/run", "migration/convert", "migration/driver", "migration/mirror", "migration/zk", "migration/zkbroker",
			"migration/zkbroker/control", "migration/znode", "metadatalog/image", "security/link"),
	}},
	{named, "node: wires the lower layers into one process", []row{
		shell("node/dashboards"),
		shell("node", "node/dashboards", "broker", "broker/controllers", "quorum", "quorum/controller", "quorum/core", "quorum/raft",
			"listener", "listener/auditfile", "listener/meter", "listener/quota", "listener/secure", "metadatalog", "metadatalog/image", "metadatalog/nodedir",
			"migration/driver", "migration/progress", "migration/run", "migration/zk", "protocol", "security/link", "security", "security/login",
			"security/principal", "security/stores"),
	}},
	{named, "interfaces: what operators and applications call", []row{
		pure("admin/declared", "protocol"), // topics as code: admin reads the cluster and applies the plan
		pure("admin/schemas/jsontext"),
		pure("admin/schemas/jsonvalue"),
		shell("admin/schemas/jsonschema", "admin/schemas/jsonvalue"),
		pure("admin/schemas/avro", "admin/schemas/jsontext", "admin/schemas/jsonvalue"),
		pure("admin/schemas/protobuf", "admin/schemas/jsontext", "admin/schemas/jsonvalue"),
		shell("admin/schemas", "admin/schemas/avro", "admin/schemas/jsonschema", "admin/schemas/jsonvalue", "admin/schemas/protobuf", "security/login"),
		shell("admin", "admin/declared", "admin/schemas", "broker/quorumrecovery", "broker/coordinator/statelog", "broker/storage", "broker/storage/checkpoint", "metadatalog",
			"metadatalog/image", "snapshot/loader", "metadatalog/nodedir", "metadatalog/replay", "migration", "migration/convert", "migration/export",
			"migration/kraft", "migration/mirror", "migration/progress", "migration/zk", "migration/znode", "protocol", "security/link",
			"quorum/raft", "security", "security/login", "snapshot"),
		pure("console/markup"),
		shell("console", "admin", "console/markup", "migration/progress", "security/login", "security/oidc"),
		shell("broker/kvorumtest", "admin", "node", "listener", "metadatalog/image", "metadatalog/nodedir", "protocol",
			"quorum/controller"), // its import path is public API
		shell("cmd/kvorum", everything),
	}},
	{named, "whole-system tests", []row{
		shell("internal/lint"),
		shell("internal/slowlink"),
		shell("quorum/raft/rafttest", "metadatalog", "quorum/raft", "quorum/raft/rules"), // implements the interface of quorum/raft as a test double
		shell("sim", everything),
		shell("integration/kit/...", everything),
		shell("integration/...", everything),
	}},
}

// layer is a group of packages with a shared purpose.
type layer struct {
	open bool // higher packages may import this layer's packages without listing them
	what string
	rows []row
}

// A layer is either open to all higher packages, or each importer must name the packages that it uses.
const (
	open  = true
	named = false
)

// row is one package's entry in the architecture.
type row struct {
	dir  string // "x/..." matches every package below x that has no entry of its own
	uses []string
	pure bool
	open bool
}

// everything allows a package to import all packages listed before it.
const everything = "..."

// shell declares a package that may perform I/O, read clocks and start goroutines.
func shell(dir string, uses ...string) row { return row{dir: dir, uses: uses} }

// pure declares a package whose results depend only on its inputs. Time, randomness and the outside world are passed in as arguments, so a decision
// can be replayed, tested millions of times and simulated. Any package that it imports from this module must also be pure, or be listed in
// purityExceptions.
func pure(dir string, uses ...string) row { return row{dir: dir, uses: uses, pure: true} }
