package console

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/mirrors"
	"kvorum/admin/topics"
	"kvorum/config"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/mirrorpages"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// topicDetails is everything about a topic except its records.
type topicDetails struct {
	topics.Topic
	topicFigures
	// Mirror names the mirror that makes the topic read-only. It is also empty if the user may not describe the cluster.
	Mirror string `json:"mirror,omitempty"`
	// Groups lists the groups that consume the topic or have offsets for it.
	Groups   []topicGroup         `json:"groups"`
	Replicas []topics.ReplicaSize `json:"replicas"`
	// Effective lists all configs that apply to the topic, with their sources.
	Effective []cluster.BrokerConfig `json:"effective_configs"`
	// Problems explains the parts that are unavailable or incomplete.
	Problems map[string]string `json:"problems,omitempty"`
}

// configsPart is the key in Problems for a topic's configs.
const configsPart = "configs"

// loadEditable loads the partitions of a topic and, if the user is authorized to see them, its configs.
func loadEditable(v *web.Request) (d topicDetails, err error) {
	if d.Topic, err = loadTopic(v); err != nil {
		return d, err
	}
	if d.Effective, err = topics.Configs(v.Ctx, v.Cluster, d.Name); web.IsDenied(err) {
		d.Problems = map[string]string{configsPart: "Viewing the configs requires the DESCRIBE_CONFIGS permission on the topic."}
		return d, nil
	}
	d.Configs = map[string]string{}
	for _, c := range d.Effective {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig.String() {
			d.Configs[c.Key] = c.Value
		}
	}
	return d, err
}

func loadTopicDetails(v *web.Request) (topicDetails, error) {
	d, err := loadEditable(v)
	if err != nil {
		return d, err
	}
	// The copy shares its partitions with d, and each request sets different fields of them.
	found := []topics.Topic{d.Topic}
	var groupsProblem string
	var loading sync.WaitGroup
	loading.Go(func() { d.Groups, groupsProblem = loadTopicGroups(v, d.Name) })
	loading.Go(func() { topics.Offsets(v.Ctx, v.Cluster, found) })
	loading.Go(func() { topics.Tiers(v.Ctx, v.Cluster, found) })
	loading.Go(func() { d.Mirror = mirrors.ReadOnlyTopics(v.Ctx, v.Cluster)[d.Name] })
	d.Replicas = topics.Sizes(v.Ctx, v.Cluster, found)
	loading.Wait()
	if groupsProblem != "" {
		if d.Problems == nil {
			d.Problems = map[string]string{}
		}
		d.Problems[groupsPart] = groupsProblem
	}
	values := map[string]string{}
	for _, c := range d.Effective {
		values[c.Key] = c.Value
	}
	d.countRecords(d.Partitions)
	d.sumSizes(d.Partitions, d.Replicas)
	d.setRetention(values)
	return d, nil
}

func showTopic(v *web.Request, d topicDetails) markup.Part {
	configs := topicConfigTables(v, d.Effective)
	if why := d.Problems[configsPart]; why != "" {
		configs = widget.Notice(why)
	}
	return markup.Parts{
		topicViews(v, d.Name), widget.State(stateOf(&d.Topic)), mirrorpages.ReadOnlyNotice(d.Mirror, d.Name),
		widget.Stats(widget.StatOf("Partitions", widget.Grouped(len(d.Partitions))), widget.StatOf("Records", d.showRecords()),
			widget.StatOf("Size", d.showSize()), widget.StatOf("Cleanup policy", markup.Text(d.policy())), widget.StatOf("Retention", d.showRetention())),
		partitionsTable(v, &d), widget.Notice(recordsNote), tieringTable(v, &d.Topic), topicGroupsTable(v, &d), configs,
	}
}

// topicViews renders the tabs of a topic.
func topicViews(v *web.Request, topic string) markup.Part {
	all := []widget.View{{Name: "Overview", Address: markup.Path("topics", topic)}, {Name: "Records", Address: markup.Path("topics", topic, "records")}}
	if v.AllowChanges {
		all = append(all, widget.View{Name: "Edit or delete", Address: markup.Path("topics", topic, "change")})
	}
	return widget.Views(v.URL, "Topic", append(all, widget.View{Name: "Topic history", Address: changesAt(markup.Path("topics", topic))},
		widget.View{Name: "Config history", Address: changesAt(markup.Path("configs", "topic", topic))})...)
}

// partitionsTable renders a matrix with a row per partition and a column per broker, showing the state of each replica.
func partitionsTable(v *web.Request, d *topicDetails) markup.Part {
	var brokers []int32
	for _, p := range d.Partitions {
		brokers = append(brokers, p.Replicas...)
	}
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	columns := widget.TextColumns("Partition")
	for _, id := range brokers {
		columns = append(columns, widget.Column{Name: "Broker " + string(markup.Number(id))})
	}
	columns = append(columns, widget.Column{Name: "Start offset", Number: true, Optional: true},
		widget.Column{Name: "End offset", Number: true, Optional: true}, widget.Column{Name: "Records", Number: true, Optional: true},
		widget.Column{Name: "Replica size", Number: true, Optional: true})
	var lines [][]markup.Part
	for i := range d.Partitions {
		p, largest := &d.Partitions[i], int64(-1)
		line := []markup.Part{markup.Number(p.ID)}
		for _, id := range brokers {
			at, found := slices.BinarySearchFunc(d.Replicas, topics.ReplicaSize{Partition: p.ID, Broker: id}, func(a, b topics.ReplicaSize) int {
				return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Broker, b.Broker))
			})
			lag := int64(0)
			if found {
				lag, largest = d.Replicas[at].Lag, max(largest, d.Replicas[at].Bytes)
			}
			line = append(line, replicaOf(p, id, lag))
		}
		one := topicFigures{CleanupPolicy: d.CleanupPolicy}
		one.countRecords(d.Partitions[i : i+1])
		lines = append(lines, append(line, optional(p.Start, widget.NumberOrDash), optional(p.End, widget.NumberOrDash), one.showRecords(), widget.Size(largest)))
	}
	return v.Paging("partitions").Table("Partitions", "No partitions.", columns, lines)
}

// optional formats a number that is nil if it is unknown.
func optional(n *int64, format func(int64) widget.Quantity) widget.Quantity {
	if n == nil {
		return format(-1)
	}
	return format(*n)
}

// replicaOf renders the state of a partition's replica on a broker.
func replicaOf(p *topics.Partition, broker int32, lag int64) markup.Part {
	switch {
	case !slices.Contains(p.Replicas, broker):
		return markup.Parts{}
	case p.Leader < 0 && slices.Contains(p.ISR, broker):
		return widget.Badge("bad", "offline")
	case p.Leader < 0:
		return widget.Badge("bad", "offline, out of sync")
	case broker == p.Leader:
		return widget.Badge("lead", "leader")
	case slices.Contains(p.ISR, broker):
		return widget.Badge("good", "in sync")
	case lag > 0:
		return widget.Badge("bad", widget.Grouped(lag).String()+" behind")
	}
	return widget.Badge("bad", "out of sync")
}

// topicConfigTables renders the overrides of a topic, followed by the configs that it inherits.
func topicConfigTables(v *web.Request, all []cluster.BrokerConfig) markup.Part {
	sourceOf := func(c cluster.BrokerConfig) kmsg.ConfigSource {
		source, _ := kmsg.ParseConfigSource(c.Source) // The result for an invalid name is UNKNOWN.
		return source
	}
	all = slices.Clone(all)
	// Kafka numbers the sources in order of precedence.
	slices.SortStableFunc(all, func(a, b cluster.BrokerConfig) int { return cmp.Compare(sourceOf(a), sourceOf(b)) })
	var own, others [][]markup.Part
	for _, c := range all {
		from := cmp.Or(configform.SourceNames[sourceOf(c)], strings.ToLower(c.Source))
		line := []markup.Part{markup.Text(c.Key), readableConfig(c.Key, c.Value), markup.Text(from), readableConfig(c.Key, kafkaDefault(c))}
		if sourceOf(c) == kmsg.ConfigSourceDynamicTopicConfig {
			own = append(own, line)
		} else {
			others = append(others, line)
		}
	}
	// The values have different units, so sorting by them would be meaningless.
	columns := []widget.Column{{Name: "Config"}, {Name: "Value", Unsorted: true}, {Name: "Source", Optional: true}, {Name: "Kafka default", Unsorted: true}}
	paging := v.Paging("inherited")
	var expanded markup.Part
	if query := v.URL.Query(); query.Has("inherited.sort") || query.Has("inherited.from") { // The user has followed a link in this table.
		expanded = markup.A("open", "")
	}
	return markup.Parts{
		v.Paging("overrides").Table("Config overrides", "No overrides. The cluster's defaults apply.", columns, own),
		widget.Collapsible(string(markup.Number(len(others)))+" inherited configs", expanded, paging.Table("Inherited configs", "None.", columns, others)),
	}
}

// kafkaDefault returns the default of a topic config, or "" if it is empty or unknown. BrokerConfig.Default omits a default that equals the value.
func kafkaDefault(c cluster.BrokerConfig) string {
	if c.Source == kmsg.ConfigSourceDefaultConfig.String() {
		return c.Value
	}
	if key, known := config.Lookup(config.ScopeTopic, c.Key); known {
		return cmp.Or(c.Default, key.Default.Text)
	}
	return c.Default
}

// readableConfig renders a duration or a size in a readable unit, followed by the exact value.
func readableConfig(key, value string) markup.Part {
	if readable := widget.ConfigValue(key, value); readable != value {
		return markup.Parts{markup.Text(readable + " "), markup.El("span", markup.Class("quiet"), markup.Text("("+value+")"))}
	}
	return widget.OrDash(value)
}
