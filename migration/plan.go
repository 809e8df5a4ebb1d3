package migration

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/plural"
	"kvorum/metadatalog/image"
	"kvorum/migration/znode"
)

// Plan describes the migration of a cluster in its current state. Creating a plan changes nothing, and the plan does not account for later changes to
// the cluster.
type Plan struct {
	ClusterID string `json:"cluster_id"`
	Connect   string `json:"zookeeper_connect"`
	// Phase is the current migration phase, one of the Phase constants.
	Phase string `json:"phase"`
	// MetadataVersion is the metadata.version with which the controllers must be formatted.
	MetadataVersion string       `json:"metadata_version"`
	Brokers         []PlanBroker `json:"brokers"`
	Counts          Counts       `json:"counts"`
	ReadMs          int64        `json:"read_ms"`
	Findings        []Finding    `json:"findings"`
	Steps           []Step       `json:"steps"`
	// Estimate is the expected duration as text, including the assumptions behind it.
	Estimate string `json:"estimate"`
}

// The migration phases that can be determined from ZooKeeper alone.
const (
	PhaseZooKeeper = "zookeeper"     // a broker is the controller, and no migration has started
	PhasePrepared  = "pre-migration" // KRaft controllers are waiting for the brokers
	PhaseDualWrite = "dual-write"    // a KRaft controller writes to ZooKeeper
	PhaseUnknown   = "unknown"       // the znodes are inconsistent; see the findings
)

// PlanBroker describes one broker in a plan.
type PlanBroker struct {
	ID        kafka.BrokerID `json:"id"`
	Address   string         `json:"address"`
	Version   string         `json:"version"`
	Protocol  string         `json:"inter_broker_protocol"`
	LogDirs   int            `json:"log_dirs"`
	Migrating bool           `json:"migration_enabled"`
	Replicas  int            `json:"replicas"`
}

// Counts holds the number of objects of each kind that will be migrated.
type Counts struct {
	Topics        int `json:"topics"`
	Partitions    int `json:"partitions"`
	TopicConfigs  int `json:"topic_configs"`
	BrokerConfigs int `json:"broker_configs"`
	Passwords     int `json:"passwords"`
	Users         int `json:"scram_credentials"`
	Quotas        int `json:"quotas"`
	ACLs          int `json:"acls"`
	Tokens        int `json:"delegation_tokens"`
	Records       int `json:"records"`
	ZNodes        int `json:"znodes_read"`
}

// NewPlan creates a plan from f.
func NewPlan(f *Facts) *Plan {
	p := &Plan{
		ClusterID: f.Snapshot.ClusterID, Connect: f.Connect, Phase: phase(f.Snapshot),
		Counts: count(f), ReadMs: f.ReadTime.Milliseconds(), Findings: check(f),
	}
	if mv, ok := MetadataVersion(f.Brokers); ok {
		p.MetadataVersion = mv.String()
	}
	p.Brokers = planBrokers(f)
	p.Steps = steps(f, p)
	p.Estimate = estimate(f)
	return p
}

// phase derives the migration phase from /controller and /migration.
func phase(s *znode.Snapshot) string {
	kraft := s.Controller != nil && s.Controller.Value.KRaftEpoch >= 0
	switch {
	case s.Migration == nil && !kraft:
		return PhaseZooKeeper
	case s.Migration == nil:
		return PhaseUnknown // a KRaft controller without /migration
	case s.Migration.Value.Copied() && kraft:
		return PhaseDualWrite
	case !kraft && !s.Migration.Value.Copied():
		return PhasePrepared
	}
	return PhaseUnknown
}

func count(f *Facts) Counts {
	s := f.Snapshot
	c := Counts{Topics: len(s.Topics), Tokens: len(s.Tokens), Records: f.Records, ZNodes: f.Nodes}
	for _, t := range s.Topics {
		c.Partitions += len(t.Partitions)
		c.TopicConfigs += len(t.Config)
	}
	for _, n := range s.BrokerConfigs {
		c.BrokerConfigs += len(n.Config)
	}
	c.Passwords = len(passwords(s))
	for _, n := range s.Users {
		for key := range n.Config {
			if strings.HasPrefix(key, "SCRAM-") {
				c.Users++
			} else {
				c.Quotas++
			}
		}
	}
	for _, nodes := range [][]znode.ConfigNode{s.Clients, s.UserClients, s.IPs} {
		for _, n := range nodes {
			c.Quotas += len(n.Config)
		}
	}
	for _, a := range s.ACLs {
		c.ACLs += len(a.Entries)
	}
	return c
}

// MetadataVersion returns the metadata.version that corresponds to the brokers' inter-broker protocol version. In migration mode, brokers send
// exactly this version in BrokerRegistration. The second result is false if the brokers disagree or did not report a version.
func MetadataVersion(brokers []BrokerFacts) (image.MetadataVersion, bool) {
	text := ""
	for _, b := range brokers {
		if b.protocol() == "" || text != "" && b.protocol() != text {
			return 0, false
		}
		text = b.protocol()
	}
	v, err := image.ParseMetadataVersion(text)
	return v, err == nil && len(brokers) > 0
}

func planBrokers(f *Facts) []PlanBroker {
	replicas := map[kafka.BrokerID]int{}
	for _, t := range f.Snapshot.Topics {
		for _, a := range t.Partitions {
			for _, id := range a.Replicas {
				replicas[id]++
			}
		}
	}
	var out []PlanBroker
	for _, b := range f.Snapshot.Brokers {
		row := PlanBroker{ID: b.ID, Replicas: replicas[b.ID]}
		if len(b.Endpoints) > 0 {
			row.Address = kafka.HostPort(b.Endpoints[0].Host, b.Endpoints[0].Port)
		}
		if i := slices.IndexFunc(f.Brokers, func(x BrokerFacts) bool { return x.ID == b.ID }); i >= 0 {
			facts := &f.Brokers[i]
			row.Version, row.Protocol, row.LogDirs = facts.Version, facts.protocol(), len(facts.logDirs())
			row.Migrating = facts.config("zookeeper.metadata.migration.enable") == "true"
		}
		out = append(out, row)
	}
	slices.SortFunc(out, func(a, b PlanBroker) int { return int(a.ID) - int(b.ID) })
	return out
}

// estimate returns the expected duration of the migration. The restart time per broker was measured with three Kafka 3.9 brokers on two busy cores.
func estimate(f *Facts) string {
	const stopAndStart = 30
	brokers := len(f.Snapshot.Brokers)
	return fmt.Sprintf("reading ZooKeeper took %d ms; each of the two rolling restarts of %s takes about %s, assuming %d s for a broker to "+
		"stop, start and catch up (longer with large logs)",
		f.ReadTime.Milliseconds(), plural.Count(brokers, "broker"), plural.Count(max(1, (brokers*stopAndStart+59)/60), "minute"), stopAndStart)
}
