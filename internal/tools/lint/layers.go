package lint

import (
	"slices"
	"strings"
)

// layersFile is the path of this file, for use in messages.
const layersFile = "internal/tools/lint/layers.go"

// layers lists the top-level directories from bottom to top. A package may import the packages of its own directory and of lower layers. Directories
// in the same layer are independent of each other: a broker, for example, reaches the controllers only over the network.
//
// If a package needs something from a higher layer, move the shared part down, or let the code that wires the two together pass it in.
var layers = [][]string{
	{"internal"},
	{"config", "protocol"},
	{"metadatalog"},
	{"security", "snapshot"},
	{"listener"},
	{"broker", "migration", "quorum"},
	{"admin", "node"},
	{"console", publicTestPackage},
	{"cmd"},
	{"integration"},
}

// publicTestPackage starts whole nodes, so it does not belong to the layer of its parent directory. It cannot move, because its path is public API.
const publicTestPackage = "broker/kvorumtest"

// forbidden lists imports that the layers would allow, but that would break a design decision.
var forbidden = []struct {
	from   string
	to     []string
	reason string
}{
	{"quorum/raft", []string{"listener"}, "Raft has its own port and must not wait for client requests"},
	{"broker/storage", []string{"broker/remote", "broker/replica"}, "a log is local, and learns of remote copies from its callers"},
	{"broker/replica", []string{"broker/remote"}, "a replica reaches remote storage only through its Tier"},
	{"console", []string{"broker", "node", "quorum"}, "the console works with any Kafka cluster, through package admin"},
}

// confined lists the directories that may import each third-party module, so that the choice of Raft library, store and Kafka clients stays
// encapsulated. Tests may import these modules anywhere.
var confined = map[string][]string{
	"github.com/lni/dragonboat/v4":      {"quorum/raft"},
	"github.com/cockroachdb/pebble/v2":  {"metadatalog", "internal/vfs", "integration/sim"}, // The simulator uses its file systems.
	"github.com/segmentio/kafka-go":     {"admin"},
	"github.com/twmb/franz-go/pkg/kgo":  {"cmd", "admin", publicTestPackage, "integration/kit", "integration/torture"},
	"github.com/twmb/franz-go/pkg/kadm": {"cmd", "admin", publicTestPackage, "integration/kit", "integration/torture"},
	"github.com/Azure":                  {"broker/remote/bucket", "internal/testkit/testazure"},
	"github.com/aws":                    {"broker/remote/bucket", "security/awscreds", "security/mskiam"},
	"github.com/spf13/cobra":            {"cmd"},
	"github.com/go-zookeeper/zk":        {"migration/zk"},
	"github.com/jcmturner/gokrb5/v8":    {"internal/testkit/testkdc", "security/kerberos"},
	"github.com/cockroachdb/pebble/vfs": {"quorum/raft/internal/unstable"},

	// These libraries lack limits or checks, which the listed packages add.
	"github.com/bufbuild/protocompile":      {"admin/schemas"},
	"go.opentelemetry.io/proto/slim/otlp":   {"broker/telemetry", "integration"},
	"github.com/coreos/go-oidc/v3":          {"security/oidc"},
	"github.com/santhosh-tekuri/jsonschema": {"admin/schemas"},
	"github.com/twmb/avro":                  {"admin/schemas"},
	"github.com/youmark/pkcs8":              {"security/stores"},
	"software.sslmate.com/src/go-pkcs12":    {"security/stores"},
}

// layerOf returns the entry of layers that contains a package, and the index of its layer. The index is -1 if there is no such entry.
func layerOf(dir string) (owner string, layer int) {
	owner, _, _ = strings.Cut(dir, "/")
	if under(dir, publicTestPackage) {
		owner = publicTestPackage
	}
	return owner, slices.IndexFunc(layers, func(owners []string) bool { return slices.Contains(owners, owner) })
}

// under reports whether path is one of dirs or below one.
func under(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") })
}
