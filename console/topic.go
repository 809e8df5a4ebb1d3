package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/internal/sorting"
)

// described is all about a topic but its records.
type described struct {
	admin.Topic
	Replicas []admin.ReplicaSize `json:"replicas"`
	// Effective are all configs that hold for it, and where each is from.
	Effective []admin.BrokerConfig `json:"effective_configs"`
}

func loadDescribed(v *visit) (d described, err error) {
	topics := v.cluster.Topics()
	defer topics.Close()
	found, err := topics.Describe(v.ctx, []string{v.PathValue("topic")})
	if err != nil {
		return d, err
	}
	topics.Offsets(v.ctx, found)
	d.Topic, d.Replicas = found[0], topics.Sizes(v.ctx, found)
	d.Effective, err = topics.Configs(v.ctx, d.Name)
	return d, err
}

func showTopic(v *visit, d described) markup.Part {
	records, onDisks := int64(0), int64(0)
	for _, p := range d.Partitions {
		if p.Start != nil && p.End != nil {
			records += *p.End - *p.Start
		}
	}
	for _, r := range d.Replicas {
		onDisks += r.Bytes
	}
	return markup.Parts{
		topicViews(v, d.Name), state(stateOf(&d.Topic)),
		facts(fact{"Partitions", grouped(len(d.Partitions))}, fact{"Records", grouped(records)}, fact{"On all disks", size(onDisks)}),
		partitionsTable(&d), configsTable(d.Effective),
	}
}

// topicViews lead to the pages about a topic.
func topicViews(v *visit, topic string) markup.Part {
	all := []view{{"Partitions and configs", markup.Path("topics", topic)}, {"Records", markup.Path("topics", topic, "records")}}
	if v.options.Changes {
		all = append(all, view{"Change or delete", markup.Path("topics", topic, "change")})
	}
	return views(v, "Topic", append(all, view{"Who changed it", changesAt(markup.Path("topics", topic))},
		view{"Who changed its configs", changesAt(markup.Path("configs", "topic", topic))})...)
}

// partitionsTable is a picture: a column for each broker, and in it what it has of each partition.
func partitionsTable(d *described) markup.Part {
	var brokers []int32
	for _, p := range d.Partitions {
		brokers = append(brokers, p.Replicas...)
	}
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	columns := words("Partition")
	for _, id := range brokers {
		columns = append(columns, column{name: "Broker " + string(markup.Number(id))})
	}
	columns = append(columns, numbers("Records", "Size")...)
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
		records := markup.Text("-")
		if p.Start != nil && p.End != nil {
			records = grouped(*p.End - *p.Start)
		}
		lines = append(lines, append(line, records, size(largest)))
	}
	return table("Partitions", "It has none.", columns, lines)
}

// replicaOf is what a broker is to a partition.
func replicaOf(p *admin.Partition, broker int32, lag int64) markup.Part {
	switch {
	case !slices.Contains(p.Replicas, broker):
		return markup.Parts{}
	case broker == p.Leader:
		return mark("lead", "leads")
	case slices.Contains(p.ISR, broker):
		return mark("good", "in sync")
	case lag > 0:
		return mark("bad", string(grouped(lag))+" behind")
	}
	return mark("bad", "not in sync")
}

// sources say where a config is from, those of the topic first.
var sources = []struct{ source, text string }{
	{kmsg.ConfigSourceDynamicTopicConfig.String(), "this topic"},
	{kmsg.ConfigSourceDynamicBrokerConfig.String(), "one broker"},
	{kmsg.ConfigSourceDynamicDefaultBrokerConfig.String(), "all brokers"},
	{kmsg.ConfigSourceStaticBrokerConfig.String(), "server.properties"},
	{kmsg.ConfigSourceDefaultConfig.String(), "Kafka's default"},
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
	sorting.Stably(all, func(a, b admin.BrokerConfig) int { return cmp.Compare(place(a), place(b)) })
	var own, others [][]markup.Part
	for _, c := range all {
		from := strings.ToLower(c.Source)
		if i := place(c); i < len(sources) {
			from = sources[i].text
		}
		line := []markup.Part{markup.Text(c.Key), markup.Text(c.Value), markup.Text(from), orDash(c.Default)}
		if place(c) == 0 {
			own = append(own, line)
		} else {
			others = append(others, line)
		}
	}
	columns := words("Key", "Value", "Set for", "Kafka's default")
	return markup.Parts{
		table("Configs of this topic", "None is set for it: those of the cluster hold.", columns, own),
		folded(string(markup.Number(len(others)))+" configs that it has from the cluster", table("Configs of the cluster", "There are none.", columns, others)),
	}
}
