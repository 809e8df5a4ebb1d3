package kraft

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/plural"
	"kvorum/metadatalog/dispensable"
	"kvorum/metadatalog/image"
	"kvorum/migration"
	"kvorum/migration/convert"
	"kvorum/migration/settings"
)

// Facts is the input of a plan: the metadata of the running controllers, and the responses of the controllers and brokers.
type Facts struct {
	ClusterID   string
	Controllers []Controller
	// Image is the metadata as of the end of the log, and ReadTime is how long it took to read.
	Image        *image.Image
	KRaftVersion int16
	ReadTime     time.Duration
	migration.ClusterFacts
}

// Controller is a voter in the quorum.
type Controller struct {
	ID          kafka.NodeID      `json:"id"`
	DirectoryID kafka.DirectoryID `json:"directory_id"`
	// Address is the HOST:PORT of the controller's listener, or "" if it is unknown.
	Address string `json:"address"`
	// Settings holds the configs that the new controllers inherit. Verification reads them from a saved plan, because this controller is stopped by then.
	Settings settings.Node `json:"settings"`
	// Static holds the configs set in the controller's server.properties. Secrets and authorizer configs have empty values, because nodes withhold them.
	// Static is nil if the controller did not report its config, and Err holds the cause.
	Static map[string]string `json:"-"`
	Err    error             `json:"-"`
}

// Plan describes the migration from Apache Kafka controllers to kvorum controllers for the current state of the cluster. Creating a plan changes
// nothing.
type Plan struct {
	ClusterID       string              `json:"cluster_id"`
	MetadataVersion string              `json:"metadata_version"`
	KRaftVersion    int16               `json:"kraft_version"`
	Offset          kafka.Offset        `json:"offset"` // offset of the last record read
	Controllers     []Controller        `json:"controllers"`
	Brokers         []Broker            `json:"brokers"`
	Counts          Counts              `json:"counts"`
	Findings        []migration.Finding `json:"findings"`
	Steps           []migration.Step    `json:"steps"`
	Estimate        string              `json:"estimate"` // expected duration, as text
}

// Broker describes one broker in a plan.
type Broker struct {
	ID       kafka.BrokerID `json:"id"`
	Address  string         `json:"address"`
	Version  string         `json:"version"` // inferred from the supported API versions
	LogDirs  int            `json:"log_dirs"`
	Fenced   bool           `json:"fenced"`
	Replicas int            `json:"replicas"`
}

// Counts holds the number of metadata objects of each kind. All of them are imported unchanged.
type Counts struct {
	Topics     int `json:"topics"`
	Partitions int `json:"partitions"`
	Configs    int `json:"configs"`
	Passwords  int `json:"passwords"`
	Users      int `json:"scram_credentials"`
	Quotas     int `json:"quotas"`
	ACLs       int `json:"acls"`
	Tokens     int `json:"delegation_tokens"`
}

// NewPlan creates a plan from f.
func NewPlan(f *Facts) *Plan {
	return &Plan{
		ClusterID: f.ClusterID, MetadataVersion: f.Image.MetadataVersion().String(), KRaftVersion: f.KRaftVersion, Offset: f.Image.At().Offset,
		Controllers: f.Controllers, Brokers: brokers(f), Counts: count(f.Image), Findings: check(f), Steps: steps(f), Estimate: estimate(f),
	}
}

// Stops returns the findings that block the migration. See migration.BlockingFindings.
func (p *Plan) Stops(toBrokers bool, allowed []string) []migration.Finding {
	return migration.BlockingFindings(p.Findings, toBrokers, allowed)
}

func brokers(f *Facts) []Broker {
	replicas := map[kafka.BrokerID]int{}
	for t := range f.Image.Topics() {
		for _, p := range t.Partitions() {
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
	}
	out := []Broker{}
	for b := range f.Image.Brokers() {
		row := Broker{ID: b.ID, LogDirs: len(b.Directories), Fenced: b.Fenced, Replicas: replicas[b.ID]}
		if len(b.Endpoints) > 0 {
			row.Address = b.Endpoints[0].At().String()
		}
		if i := slices.IndexFunc(f.ClusterFacts.Brokers, func(x migration.BrokerFacts) bool { return x.ID == b.ID }); i >= 0 {
			row.Version = f.ClusterFacts.Brokers[i].Version
		}
		out = append(out, row)
	}
	return out
}

func count(im *image.Image) Counts {
	c := Counts{Topics: im.TopicCount(), Partitions: im.PartitionCount(), ACLs: im.ACLCount(), Passwords: len(passwords(im))}
	for r := range im.Configs() {
		if !dispensable.Is(r.Resource) {
			c.Configs += r.Len()
		}
	}
	for q := range im.ClientQuotas() {
		c.Quotas += len(q.Keys())
	}
	for range im.ScramCredentials() {
		c.Users++
	}
	for range im.DelegationTokens() {
		c.Tokens++
	}
	return c
}

// passwords returns the dynamic broker configs of type password, formatted as "broker N KEY".
func passwords(im *image.Image) []string {
	var out []string
	for r := range im.Configs() {
		if r.Resource.Type != image.ResourceBroker {
			continue
		}
		for _, key := range r.Keys() {
			if convert.IsPassword(key) {
				out = append(out, strings.Join([]string{"broker", name(r.Resource.Name), key}, " "))
			}
		}
	}
	return out
}

// estimate returns the expected duration of the migration. The times for importing three controllers and for restarting a broker were measured on two
// busy cores.
func estimate(f *Facts) string {
	const stopAndStart = 30
	return fmt.Sprintf("reading the metadata took %d ms, and the import reads it once on each controller; a script replaced three controllers in 8 s. "+
		"Switching to kvorum brokers takes about %d s per broker for %s (longer with large logs)",
		f.ReadTime.Milliseconds(), stopAndStart, plural.Count(f.Image.BrokerCount(), "broker"))
}
