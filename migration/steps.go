package migration

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/migration/brokerconfig"
)

// Step is one step of the migration procedure, with the config changes for each node.
type Step struct {
	Title string   `json:"title"`
	Why   string   `json:"why,omitempty"`
	Nodes []Change `json:"nodes,omitempty"`
	// Commands lists the commands to run, in order.
	Commands []string `json:"commands,omitempty"`
}

// Change lists the lines that a step adds to or removes from one node's properties file.
type Change struct {
	Node   string   `json:"node"`
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
}

// votersPlaceholder stands for the controller addresses, which only the operator knows.
const votersPlaceholder = "ID@HOST:PORT,ID@HOST:PORT,ID@HOST:PORT"

// steps returns the steps that the operator must perform, with the changes for each broker.
func steps(f *Facts, p *Plan) []Step {
	preparation := Step{Title: "Prepare every broker for the migration", Why: "this does not change the brokers' behavior", Nodes: prepare(f)}
	if len(preparation.Nodes) == 0 {
		preparation.Why = "no changes are needed"
	}
	return []Step{
		preparation,
		controllersStep(f, p),
		{Title: "Restart every broker in migration mode, one at a time",
			Why: "each broker keeps using ZooKeeper and also registers with the controllers; kvorum migrate start then compares the configs again, and the " +
				"controllers copy the metadata from ZooKeeper and take over",
			Nodes: convertAll(f, brokerconfig.Migration),
			Commands: []string{
				"kvorum migrate start --execute --bootstrap-controller HOST:PORT,...   (after the last broker, with the other flags of this plan)",
				"kvorum migrate verify --zookeeper " + f.Connect + " --bootstrap-controller HOST:PORT,...",
			}},
		{Title: "Restart every broker in KRaft mode, one at a time, with the same log directories",
			Why:   "dual write continues, so rollback is still possible; kvorum migrate broker-config FILE --to apache-kraft generates the config file",
			Nodes: convertAll(f, brokerconfig.ApacheKRaft)},
		{Title: "Finalize the migration: the controllers stop writing to ZooKeeper",
			Why: fmt.Sprintf("after this step, returning to ZooKeeper requires kvorum migrate restore and a full cluster shutdown; cluster %s runs at "+
				"metadata.version %s",
				p.ClusterID, p.MetadataVersion),
			Commands: []string{"kvorum migrate finalize --execute --bootstrap-controller HOST:PORT,..."}},
		{Title: "To switch to kvorum brokers: restart every broker as a kvorum broker, one at a time, with the same log directories",
			Why: "kvorum migrate broker-config FILE --to kvorum generates the config file and reports unsupported configs", Nodes: convertAll(f, brokerconfig.Kvorum)},
	}
}

// controllersStep returns the step that formats and starts the KRaft controllers.
func controllersStep(f *Facts, p *Plan) Step {
	release := strings.TrimSuffix(p.MetadataVersion, "-IV0")
	if release == "" {
		release = "3.9"
	}
	return Step{
		Title: "Format and start three controllers, with IDs that no broker uses",
		Why: "the controllers wait for the brokers; each needs these lines in addition to its own node.id, controller.quorum.voters, listeners, " +
			"controller.listener.names, log.dirs, kvorum.raft.listener and kvorum.raft.voters",
		Nodes: []Change{{Node: "each controller", Add: controllerLines(f)}},
		Commands: []string{
			fmt.Sprintf("kvorum storage format -t %s -c controller.properties --release-version %s --initial-controllers ID@HOST:PORT:DIRECTORY-ID,...%s   (use the "+
				"same list on each controller; kvorum storage random-uuid generates the directory IDs)", p.ClusterID, release, addSCRAMFlag(f)),
			"kvorum server --config controller.properties",
			"kvorum migrate preflight --zookeeper " + f.Connect + " --bootstrap-controller HOST:PORT,...   (with the other flags of this plan; compares the " +
				"controllers' configs with the brokers' configs)",
		},
	}
}

// controllerLines returns the config lines that a controller needs for the migration, derived from the brokers' configuration.
func controllerLines(f *Facts) []string {
	lines := []string{"process.roles=controller", "zookeeper.metadata.migration.enable=true", "zookeeper.connect=" + f.Connect}
	for i := range f.Brokers {
		b := &f.Brokers[i]
		if b.Err != nil {
			continue
		}
		listener := b.interBroker()
		lines = append(append(lines, "inter.broker.listener.name="+listener), securityLines(b, listener)...)
		break // the findings report differences between brokers
	}
	lines = append(lines, f.SettingsSource().Lines(brokerValuePlaceholder)...)
	return append(lines, "kvorum.migration.start=command") // An automatic start would not compare the configs.
}

// TieredStorageLines returns the config lines that a controller needs if the brokers use tiered storage. Without them, the controller would reject every
// change to the configs of a tiered topic.
func (a *ClusterFacts) TieredStorageLines() []string {
	if a.UsesTieredStorage() {
		return []string{"remote.log.storage.system.enable=true"}
	}
	return nil
}

// change returns the Change for one broker.
func change(b *BrokerFacts, add, remove []string) Change {
	return Change{Node: fmt.Sprintf("broker %d", b.ID), Add: add, Remove: remove}
}

// prepare returns the config changes that each broker needs before the migration starts.
func prepare(f *Facts) []Change {
	var out []Change
	for i := range f.Brokers {
		if b := &f.Brokers[i]; b.Err == nil {
			if add := prerequisiteLines(f, b); len(add) > 0 {
				out = append(out, change(b, add, nil))
			}
		}
	}
	return out
}

// prerequisiteLines returns the config lines that a broker needs before the migration starts.
func prerequisiteLines(f *Facts, b *BrokerFacts) []string {
	var add []string
	if b.Static["broker.id"] == "" && b.Static["node.id"] == "" {
		add = append(add, fmt.Sprintf("broker.id=%d", b.ID))
	}
	if v, ok := MetadataVersion(f.Brokers); !ok || v.String() != "3.9-IV0" {
		add = append(add, "inter.broker.protocol.version=3.9")
	}
	return add
}

// convertAll returns the config changes that the target step makes on each broker.
func convertAll(f *Facts, target brokerconfig.Target) []Change {
	var out []Change
	for i := range f.Brokers {
		b := &f.Brokers[i]
		if b.Err != nil {
			continue
		}
		if c := changeOf(b, notes(f, b, target)); len(c.Add)+len(c.Remove) > 0 {
			out = append(out, c)
		}
	}
	return out
}

// changeOf converts the notes of a step into the Change for one broker.
func changeOf(b *BrokerFacts, notes []brokerconfig.Note) Change {
	var add, remove []string
	for _, n := range notes {
		switch n.Action {
		case brokerconfig.Added, brokerconfig.Changed:
			add = append(add, n.Key+"="+n.To)
		case brokerconfig.Dropped:
			remove = append(remove, n.Key)
		}
	}
	return change(b, add, remove)
}

// ToKvorum returns the config changes that turn each KRaft broker into a kvorum broker.
func (a *ClusterFacts) ToKvorum() []Change {
	var out []Change
	for i := range a.Brokers {
		if b := &a.Brokers[i]; b.Err == nil {
			if c := changeOf(b, b.kvorumNotes()); len(c.Add)+len(c.Remove) > 0 {
				out = append(out, c)
			}
		}
	}
	return out
}

// kvorumNotes returns the action for each config when a KRaft broker becomes a kvorum broker.
func (b *BrokerFacts) kvorumNotes() []brokerconfig.Note {
	return decide(b.lines(), brokerconfig.Kvorum, b)
}

// lines returns the contents of the broker's server.properties, to the extent that the steps need them.
func (b *BrokerFacts) lines() map[string]string {
	values := map[string]string{}
	for key, value := range b.Static {
		if value == "" && brokerconfig.Secret(key) {
			value = "(hidden)" // brokers never return passwords
		}
		if !b.Hidden[key] && !strings.HasPrefix(key, "config.providers.") { // a withheld value cannot be checked
			values[key] = value
		}
	}
	// Apache Kafka reports both ID configs as set if the file has either of them.
	if values["node.id"] == values["broker.id"] {
		if b.Static["process.roles"] == "" {
			delete(values, "node.id")
		} else {
			delete(values, "broker.id")
		}
	}
	for _, key := range configsWithDefaults {
		if v := b.config(key); v != "" {
			values[key] = v
		}
	}
	return values
}

// configsWithDefaults lists the configs whose reported value is used even if it is the default, because the result of a step depends on it.
var configsWithDefaults = []string{"listeners", "listener.security.protocol.map", "inter.broker.listener.name",
	"security.inter.broker.protocol", "authorizer.class.name"}

// notes returns the action that the target step takes for each config in a broker's server.properties, after applying the preceding steps.
func notes(f *Facts, b *BrokerFacts, target brokerconfig.Target) []brokerconfig.Note {
	values := b.lines()
	for _, line := range prerequisiteLines(f, b) {
		key, value, _ := strings.Cut(line, "=")
		values[key] = value
	}
	for _, step := range brokerconfig.Targets {
		out := decide(values, step, b)
		if step == target {
			return out
		}
		for _, n := range out {
			switch n.Action {
			case brokerconfig.Added, brokerconfig.Changed:
				values[n.Key] = n.To
			case brokerconfig.Dropped:
				delete(values, n.Key)
			}
		}
	}
	panic("migration: unknown target " + string(target))
}

// decide returns the actions that one step takes for a properties file with the given values.
func decide(values map[string]string, target brokerconfig.Target, b *BrokerFacts) []brokerconfig.Note {
	var properties config.Properties
	for _, key := range slices.Sorted(maps.Keys(values)) {
		properties = append(properties, config.Property{Name: key, Value: values[key]})
	}
	o := brokerconfig.Options{Target: target, ID: b.ID}
	if values["controller.quorum.voters"] == "" && values["controller.quorum.bootstrap.servers"] == "" {
		o.Controllers = votersPlaceholder
	}
	notes := brokerconfig.Decide(properties, o)
	if target == brokerconfig.Kvorum {
		return brokerconfig.CheckReported(notes)
	}
	return notes
}
