package streams

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
)

// Layout is a topology that has been configured against the cluster's topics (ConfiguredTopology).
type Layout struct {
	Parts []Part // sorted by subtopology ID
	// Create lists the missing internal topics.
	Create []kmsg.CreateTopicsRequestTopic
	// Problem is the reason why no tasks can be assigned yet. It is nil if all topics are ready.
	Problem *Problem
	// partitions holds the partition count of each internal topic.
	partitions map[string]int32
}

// Part is a subtopology and its number of tasks.
type Part struct {
	*subtopology
	Tasks int32
}

// Problem is the status that members receive about missing or incorrectly partitioned topics. Code is one of the codes of
// StreamsGroupHeartbeatResponse.Status.
type Problem struct {
	Code   int8
	Detail string
}

// Error implements error.
func (p *Problem) Error() string { return p.Detail }

func problem(code int8, format string, args ...any) error {
	return &Problem{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// part returns the subtopology with the given ID, or nil.
func (l *Layout) part(id string) *Part {
	i, ok := slices.BinarySearchFunc(l.Parts, id, func(p Part, id string) int { return strings.Compare(p.SubtopologyID, id) })
	if !ok {
		return nil
	}
	return &l.Parts[i]
}

// LayOut configures a topology against the existing topics (InternalTopicManager). count returns the number of partitions of a topic, or 0 if the
// topic does not exist. LayOut returns an error if the topology is invalid.
func LayOut(t *Topology, count func(topic string) int32) (*Layout, error) {
	p := planner{count: count, decided: map[string]int32{}, fixed: map[string]bool{}, tasks: map[string]int32{}}
	parts, ids := map[string]*subtopology{}, []string{}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		parts[s.SubtopologyID], ids = s, append(ids, s.SubtopologyID)
	}
	for _, id := range assignor.Names(ids) {
		p.parts = append(p.parts, parts[id])
	}
	l := &Layout{}
	for _, step := range []func() error{p.sources, p.repartitions, p.copartitions, p.changelogs, func() error { return p.internal(l) }} {
		switch err := step().(type) {
		case nil:
		case *Problem:
			return &Layout{Problem: err}, nil
		default:
			return nil, err
		}
	}
	for _, s := range byID(t) {
		l.Parts = append(l.Parts, Part{s, p.tasks[s.SubtopologyID]})
	}
	return l, nil
}

// planner computes the partition counts of an application's internal topics.
type planner struct {
	count   func(topic string) int32
	parts   []*subtopology // in Java's iteration order, which can affect the result
	decided map[string]int32
	// fixed has an entry for each repartition topic. The value is true if the application specifies the partition count.
	fixed map[string]bool
	tasks map[string]int32 // by subtopology
}

// partitions returns the actual or planned partition count of a topic, or 0 if it is unknown.
func (p *planner) partitions(topic string) int32 { return cmp.Or(p.count(topic), p.decided[topic]) }

// sources checks that all source topics exist.
func (p *planner) sources() error {
	var missing []string
	for _, s := range p.parts {
		for _, topic := range s.SourceTopics {
			if p.count(topic) == 0 {
				missing = append(missing, topic)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return problem(missingSourceTopics, "Source topics %s are missing.", summarizeTopics(missing))
}

// summarizeTopics formats a list of topics, naming at most three.
func summarizeTopics(topics []string) string {
	topics = kind.SortedSet(topics)
	if len(topics) <= 3 {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(topics[:3], ", "), len(topics)-3)
}

// repartitions computes the partition count of each repartition topic (RepartitionTopics). Unless the application specifies the count, it is the
// highest partition count among the inputs of the subtopology that writes to the topic.
func (p *planner) repartitions() error {
	for _, s := range p.parts {
		for _, topic := range s.RepartitionSourceTopics {
			p.fixed[topic.Topic] = p.fixed[topic.Topic] || topic.NumPartitions != 0
			if topic.NumPartitions != 0 {
				p.decided[topic.Topic] = topic.NumPartitions
			}
		}
	}
	for unknown := true; unknown; {
		before := len(p.decided)
		if unknown = p.sinks(); unknown && len(p.decided) == before {
			return invalid("Failed to compute number of partitions for all repartition topics. There may be loops in the topology that " +
				"cannot be resolved.")
		}
	}
	for topic := range p.fixed {
		if p.decided[topic] == 0 {
			return invalid("Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used " +
				"as a sink topic.")
		}
	}
	return nil
}

// sinks computes the partition counts of the repartition topics whose inputs are known so far. It reports whether any count is still unknown.
func (p *planner) sinks() (unknown bool) {
	for _, s := range p.parts {
		for _, sink := range s.RepartitionSinkTopics {
			if p.decided[sink] != 0 {
				continue
			}
			widest := int32(0)
			for _, topic := range s.RepartitionSourceTopics {
				widest = max(widest, p.decided[topic.Topic])
			}
			for _, topic := range s.SourceTopics {
				widest = max(widest, p.count(topic))
			}
			if widest == 0 {
				unknown = true
			} else {
				p.decided[sink] = widest
			}
		}
	}
	return unknown
}

// copartitions gives co-partitioned topics the same number of partitions (CopartitionedTopicsEnforcer).
func (p *planner) copartitions() error {
	for _, s := range p.parts {
		for _, c := range s.CopartitionGroups {
			joined := map[string]int32{}
			for _, i := range c.SourceTopics {
				joined[s.SourceTopics[i]] = p.partitions(s.SourceTopics[i])
			}
			for _, i := range c.RepartitionSourceTopics {
				topic := s.RepartitionSourceTopics[i].Topic
				joined[topic] = p.partitions(topic)
			}
			if err := p.copartition(joined); err != nil {
				return err
			}
		}
	}
	return nil
}

// copartition computes the partition count for one copartition group. joined holds the current count of each topic in the group.
func (p *planner) copartition(joined map[string]int32) error {
	internalTopics, external := map[string]int32{}, map[string]int32{}
	for topic, n := range joined {
		if _, ok := p.fixed[topic]; ok {
			internalTopics[topic] = n
		} else {
			external[topic] = n
		}
	}
	n, ok := int32(0), true
	if len(external) > 0 {
		n, ok = sharedPartitionCount(external)
	} else if fixed := p.fixedCounts(); len(fixed) > 0 && len(internalTopics) > 0 {
		n, ok = sharedPartitionCount(fixed)
		external = internalTopics // Apache Kafka lists these topics in the error
	} else {
		for _, partitions := range internalTopics {
			n = max(n, partitions)
		}
	}
	if !ok {
		return problem(incorrectlyPartitionedTopics, "Following topics do not have the same number of partitions: [%s]", javaMap(external))
	}
	for _, topic := range slices.Sorted(maps.Keys(internalTopics)) {
		if p.fixed[topic] && internalTopics[topic] != n {
			return problem(incorrectlyPartitionedTopics, "Number of partitions [%d] of repartition topic [%s] doesn't match number of partitions "+
				"[%d] of the source topic.", internalTopics[topic], topic, n)
		}
		p.decided[topic] = n
	}
	return nil
}

// fixedCounts returns the partition counts of all repartition topics whose count the application specifies. Apache Kafka considers all of them for
// every copartition group, so that a group of other repartition topics also gets their count. kvorum must do the same to accept internal topics that
// Apache Kafka created.
func (p *planner) fixedCounts() map[string]int32 {
	counts := map[string]int32{}
	for topic, fixed := range p.fixed {
		if fixed {
			counts[topic] = p.partitions(topic)
		}
	}
	return counts
}

// sharedPartitionCount returns the partition count that all topics share, if there is one.
func sharedPartitionCount(counts map[string]int32) (n int32, ok bool) {
	for _, m := range counts {
		if n != 0 && n != m {
			return 0, false
		}
		n = m
	}
	return n, true
}

// javaMap formats counts like Java's TreeMap.toString.
func javaMap(counts map[string]int32) string {
	var list []string
	for _, topic := range slices.Sorted(maps.Keys(counts)) {
		list = append(list, fmt.Sprintf("%s=%d", topic, counts[topic]))
	}
	return "{" + strings.Join(list, ", ") + "}"
}

// changelogs sets each subtopology's number of tasks to the highest partition count among its inputs, and gives its changelog topics that number of
// partitions (ChangelogTopics).
func (p *planner) changelogs() error {
	for _, s := range p.parts {
		tasks := int32(0)
		for _, topic := range inputs(s) {
			tasks = max(tasks, p.partitions(topic))
		}
		if tasks == 0 {
			return invalid("No source topics found for subtopology %s", s.SubtopologyID)
		}
		p.tasks[s.SubtopologyID] = tasks
		for _, topic := range s.StateChangelogTopics {
			p.decided[topic.Topic] = tasks
		}
	}
	return nil
}

// internal compares the internal topics with the existing topics and records which are missing.
func (p *planner) internal(l *Layout) error {
	topics := map[string]kmsg.TopicInfo{}
	for _, s := range p.parts {
		for _, topic := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			topic.NumPartitions = cmp.Or(topic.NumPartitions, p.decided[topic.Topic])
			topics[topic.Topic] = topic
		}
	}
	l.partitions = map[string]int32{}
	var missing []string
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		topic := topics[name]
		l.partitions[name] = topic.NumPartitions
		switch has := p.count(name); has {
		case 0:
			missing, l.Create = append(missing, name), append(l.Create, creatable(topic))
		case topic.NumPartitions:
		default:
			return problem(incorrectlyPartitionedTopics, "Existing topic %s has different number of partitions: expected %d, found %d", name,
				topic.NumPartitions, has)
		}
	}
	if len(missing) > 0 {
		l.Problem = &Problem{missingInternalTopics, "Internal topics are missing: " + summarizeTopics(missing)}
	}
	return nil
}

// creatable converts an internal topic into a CreateTopics entry.
func creatable(topic kmsg.TopicInfo) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic.Topic, topic.NumPartitions, cmp.Or(topic.ReplicationFactor, -1)
	for i := range topic.Configs {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = topic.Configs[i].Key, &topic.Configs[i].Value
		t.Configs = append(t.Configs, c)
	}
	return t
}
