package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

// topicDetails is everything about a topic except its records.
type topicDetails struct {
	admin.Topic
	Replicas []admin.ReplicaSize `json:"replicas"`
	// Effective lists all configs that apply to the topic, with their sources.
	Effective []admin.BrokerConfig `json:"effective_configs"`
	// Problems explains the parts that the user is not authorized to see.
	Problems map[string]string `json:"problems,omitempty"`
}

// configsPart is the key in Problems for a topic's configs.
const configsPart = "configs"

// loadEditable loads the partitions of a topic and, if the user is authorized to see them, its configs.
func loadEditable(v *pageRequest) (d topicDetails, err error) {
	if d.Topic, err = loadTopic(v); err != nil {
		return d, err
	}
	topics := v.cluster.Topics()
	defer topics.Close()
	if d.Effective, err = topics.Configs(v.ctx, d.Name); isDenied(err) {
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

func loadTopicDetails(v *pageRequest) (topicDetails, error) {
	d, err := loadEditable(v)
	if err != nil {
		return d, err
	}
	topics := v.cluster.Topics()
	defer topics.Close()
	found := []admin.Topic{d.Topic}
	topics.Offsets(v.ctx, found)
	topics.Tiers(v.ctx, found)
	d.Topic, d.Replicas = found[0], topics.Sizes(v.ctx, found)
	return d, nil
}

func showTopic(v *pageRequest, d topicDetails) markup.Part {
	records, onDisks := int64(0), int64(0)
	for _, p := range d.Partitions {
		if p.Start != nil && p.End != nil {
			records += *p.End - *p.Start
		}
	}
	for _, r := range d.Replicas {
		onDisks += r.Bytes
	}
	if len(d.Replicas) == 0 { // The size is unknown, because only users with DESCRIBE on the cluster can see log directories.
		onDisks = -1
	}
	configs := configsTable(d.Effective)
	if why := d.Problems[configsPart]; why != "" {
		configs = widget.Notice(why)
	}
	return markup.Parts{
		topicViews(v, d.Name), widget.State(stateOf(&d.Topic)),
		widget.Stats(widget.StatOf("Partitions", widget.Grouped(len(d.Partitions))), widget.StatOf("Records", widget.Grouped(records)), widget.StatOf("Size", widget.Size(onDisks))),
		partitionsTable(&d), tieringTable(&d.Topic), configs,
	}
}

// topicViews renders the tabs of a topic.
func topicViews(v *pageRequest, topic string) markup.Part {
	all := []widget.View{{Name: "Partitions and configs", Address: markup.Path("topics", topic)}, {Name: "Records", Address: markup.Path("topics", topic, "records")}}
	if v.options.AllowChanges {
		all = append(all, widget.View{Name: "Edit or delete", Address: markup.Path("topics", topic, "change")})
	}
	return widget.Views(v.URL, "Topic", append(all, widget.View{Name: "Topic history", Address: changesAt(markup.Path("topics", topic))},
		widget.View{Name: "Config history", Address: changesAt(markup.Path("configs", "topic", topic))})...)
}

// partitionsTable renders a matrix with a row per partition and a column per broker, showing the state of each replica.
func partitionsTable(d *topicDetails) markup.Part {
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
	columns = append(columns, widget.NumberColumns("Records", "Size")...)
	var lines [][]markup.Part
	for i := range d.Partitions {
		p, largest := &d.Partitions[i], int64(-1)
		line := []markup.Part{markup.Number(p.ID)}
		for _, id := range brokers {
			at, found := slices.BinarySearchFunc(d.Replicas, admin.ReplicaSize{Partition: p.ID, Broker: id}, func(a, b admin.ReplicaSize) int {
				return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Broker, b.Broker))
			})
			lag := int64(0)
			if found {
				lag, largest = d.Replicas[at].Lag, max(largest, d.Replicas[at].Bytes)
			}
			line = append(line, replicaOf(p, id, lag))
		}
		records := markup.Part(markup.Text("-"))
		if p.Start != nil && p.End != nil {
			records = widget.Grouped(*p.End - *p.Start)
		}
		lines = append(lines, append(line, records, widget.Size(largest)))
	}
	return widget.Table("Partitions", "No partitions.", columns, lines)
}

// replicaOf renders the state of a partition's replica on a broker.
func replicaOf(p *admin.Partition, broker int32, lag int64) markup.Part {
	switch {
	case !slices.Contains(p.Replicas, broker):
		return markup.Parts{}
	case broker == p.Leader:
		return widget.Badge("lead", "leader")
	case slices.Contains(p.ISR, broker):
		return widget.Badge("good", "in sync")
	case lag > 0:
		return widget.Badge("bad", widget.Grouped(lag).String()+" behind")
	}
	return widget.Badge("bad", "out of sync")
}

// sources maps config sources to labels, in order of precedence.
var sources = []struct{ source, text string }{
	{kmsg.ConfigSourceDynamicTopicConfig.String(), "topic override"},
	{kmsg.ConfigSourceDynamicBrokerConfig.String(), "broker override"},
	{kmsg.ConfigSourceDynamicDefaultBrokerConfig.String(), "cluster default"},
	{kmsg.ConfigSourceStaticBrokerConfig.String(), "server.properties"},
	{kmsg.ConfigSourceDefaultConfig.String(), "Kafka default"},
}

func configsTable(all []admin.BrokerConfig) markup.Part {
	place := func(c admin.BrokerConfig) int {
		for i := range sources {
			if sources[i].source == c.Source {
				return i
			}
		}
		return len(sources)
	}
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b admin.BrokerConfig) int { return cmp.Compare(place(a), place(b)) })
	var own, others [][]markup.Part
	for _, c := range all {
		from := strings.ToLower(c.Source)
		if i := place(c); i < len(sources) {
			from = sources[i].text
		}
		line := []markup.Part{markup.Text(c.Key), markup.Text(c.Value), markup.Text(from), widget.OrDash(c.Default)}
		if place(c) == 0 {
			own = append(own, line)
		} else {
			others = append(others, line)
		}
	}
	columns := widget.TextColumns("Config", "Value", "Source", "Kafka default")
	return markup.Parts{
		widget.Table("Config overrides", "No overrides. The cluster's defaults apply.", columns, own),
		widget.Collapsible(string(markup.Number(len(others)))+" inherited configs", widget.Table("Inherited configs", "None.", columns, others)),
	}
}
