package balancer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvorum/config"
	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/load"
	"kvorum/quorum/controller"
)

// planning holds the inputs of an evaluation that are not in the image.
type planning struct {
	generation uint64
	settings   settings
	states     map[kafka.BrokerID]api.BrokerState
	deadlines  map[kafka.BrokerID]dirDeadline
	// impaired lists the brokers that must not receive replicas because of a fault.
	impaired []kafka.BrokerID
	// deleting lists the brokers that may not have deleted the files of a replica that the balancer has removed.
	deleting         []kafka.BrokerID
	pins, departures []pin
	// pinsUnknown is true if pins may lack an operator's reassignment, because a loaded snapshot hides it.
	pinsUnknown bool
}

// evaluation is a plan and a description of the cluster that it was computed for. It is immutable.
type evaluation struct {
	generation uint64
	moves      []*plannedMove
	// repairs is true if a move replaces a lost replica or relieves a disk.
	repairs bool
	// onlyVacates is true if unknown pins have limited the plan to the moves off lost and decommissioned brokers.
	onlyVacates bool
	findings    []balance.Violation
	brokers     []api.Broker
	// replicas counts each broker's replicas, including those that a reassignment is adding or removing.
	replicas map[kafka.BrokerID]int
	// failed counts each broker's replicas in failed log directories. It has no entry for a broker without any.
	failed map[kafka.BrokerID]int
	// reassigning lists the partitions that an operator is reassigning.
	reassigning []statetable.Partition
	// heldBack describes each broker's replicas that may not move at all.
	heldBack map[kafka.BrokerID]heldReplicas
	warnings []string
	// incomplete is true if an active broker did not report its load.
	incomplete bool
}

// heldReplicas counts the replicas of a broker that wait for a reassignment that is not the balancer's, such as one of topic, and those that wait after a
// canceled move.
type heldReplicas struct {
	reassigning, canceled int
	topic                 string
}

// plannedMove is a move that has not started.
type plannedMove struct {
	key statetable.Partition
	balancerstate.Move
	// replicaBytes is the disk space that a new replica needs, and produceRate is in bytes per second. Each is 0 if it is unknown.
	replicaBytes, produceRate int64
	// source is the leader at the time of the evaluation.
	source kafka.BrokerID
}

// evaluate plans the moves. Unless the mode is auto, a decommission is planned alone, because no other move would run. While pins are unknown, the
// moves off lost and decommissioned brokers are planned alone too, so that they can run while the others are held.
func (t *Task) evaluate(loads load.Snapshot) *evaluation {
	p := t.planning
	e := &evaluation{generation: p.generation, heldBack: map[kafka.BrokerID]heldReplicas{}, failed: map[kafka.BrokerID]int{}}
	cluster := balance.Cluster{Partitions: t.modelPartitions(loads, e)}
	e.brokers = t.describeBrokers(cluster.Partitions, loads)
	e.replicas = make(map[kafka.BrokerID]int, len(e.brokers))
	drainOnly := !p.settings.auto() && len(t.stored.draining) > 0
	for _, b := range e.brokers {
		id := kafka.BrokerID(b.ID)
		e.replicas[id] = b.Replicas
		vacates := b.Replicas > 0 && (b.State == api.BrokerLost || t.stored.isDraining(id)) || e.failed[id] > 0 && p.deadlines[id].passed
		e.onlyVacates = e.onlyVacates || p.pinsUnknown && vacates
		cluster.Brokers = append(cluster.Brokers, t.modelBroker(b, loads, drainOnly))
	}
	if drainOnly { // A decommission must not replace other replicas along with those that it moves.
		for i := range cluster.Partitions {
			p := &cluster.Partitions[i]
			p.Failed = slices.DeleteFunc(p.Failed, func(id int32) bool { return !t.stored.isDraining(kafka.BrokerID(id)) })
		}
	}
	t.discountDepartures(cluster, loads)
	t.warnOfMissingLoads(loads, e)
	options := balance.Options{DiskThreshold: p.settings.threshold()}
	if drainOnly || e.onlyVacates {
		options.Goals = []balance.Goal{balance.Drain, balance.ReplicationFactor}
	}
	if e.onlyVacates && !drainOnly {
		e.warnings = append(e.warnings,
			"the plan only moves replicas off lost and decommissioned brokers, because the controller has loaded a recent metadata snapshot")
	}
	result := balance.Plan(cluster, options)
	e.findings = result.Violations
	for _, m := range result.Moves {
		if planned := t.plannedMove(m, loads); !drainOnly || t.stored.drains(&planned.Move) {
			e.moves = append(e.moves, planned)
			e.repairs = e.repairs || m.Goal == balance.ReplicationFactor || m.Goal == balance.DiskUsage
		}
	}
	return e
}

func (t *Task) modelBroker(b api.Broker, loads load.Snapshot, drainOnly bool) balance.Broker {
	id := kafka.BrokerID(b.ID)
	m := balance.Broker{ID: b.ID, Rack: b.Rack, State: balance.Down, Draining: t.stored.isDraining(id)}
	switch {
	case b.State == api.BrokerUp:
		m.State = balance.Live
		m.Cordoned = slices.Contains(t.planning.impaired, id) || isSilent(loads, id) || risksDuplicates(loads[id]) ||
			!controller.AcceptsReplicas(t.Image, t.Image.Broker(id))
	case b.State == api.BrokerLost && !drainOnly && !m.Draining:
		m.State = balance.Lost
	}
	// An offline directory is listed without a capacity, which keeps the indexes of the others.
	for _, d := range loads[id].Dirs {
		dir := balance.Dir{Path: d.Path, Capacity: balance.Unknown, Cordoned: d.Cordoned || d.Offline}
		if measured(d) {
			dir.Capacity, dir.Used = d.TotalBytes, d.TotalBytes-d.UsableBytes
		}
		m.Dirs = append(m.Dirs, dir)
	}
	return m
}

// discountDepartures lowers the usage of the directories above the threshold by the replicas that are leaving them. Otherwise every evaluation would relieve
// such a directory again. The usage stays at the threshold or above, where a directory receives no replicas, because the space is not free yet.
func (t *Task) discountDepartures(c balance.Cluster, loads load.Snapshot) {
	type directory struct {
		broker int32
		index  int
	}
	leaving := map[directory]int64{}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		for j, id := range p.Replicas {
			if p.Target == nil || slices.Contains(p.Target, id) {
				continue
			}
			at := directory{broker: id}
			if p.Dirs != nil {
				at.index = p.Dirs[j]
			}
			leaving[at] += max(p.Bytes, 0)
		}
	}
	for _, b := range c.Brokers {
		// A broker that reports only sizes also counts the files of the replicas that have left, until it deletes them.
		id := kafka.BrokerID(b.ID)
		deleting := loads[id].SizesOnly && slices.Contains(t.planning.deleting, id)
		for i := range b.Dirs {
			d := &b.Dirs[i]
			switch threshold := int64(t.planning.settings.threshold() * float64(d.Capacity)); {
			case d.Capacity <= 0 || d.Used <= threshold:
			case deleting:
				d.Used = threshold
			default:
				d.Used = max(d.Used-leaving[directory{b.ID, i}], threshold)
			}
		}
	}
}

// modelPartitions describes all partitions to the planner, and records in e which of them an operator has touched.
func (t *Task) modelPartitions(loads load.Snapshot, e *evaluation) []balance.Partition {
	pinned, former, ours := map[statetable.Partition]pin{}, map[statetable.Partition][]int32{}, map[statetable.Partition]bool{}
	for _, p := range t.planning.pins {
		for _, key := range p.partitions {
			pinned[key] = pin{frozen: p.frozen || pinned[key].frozen}
		}
	}
	for _, p := range t.planning.departures {
		former[p.partitions[0]] = append(former[p.partitions[0]], kafka.Int32s(p.brokers)...)
	}
	for _, m := range t.stored.moves.Entries {
		ours[m.Key] = true
	}
	all, left := make([]balance.Partition, 0, t.Image.PartitionCount()), 0
	for topic := range t.Image.TopicsByName("") {
		var rules config.BalancerTopic
		if c := t.Image.Config(image.Resource{Type: image.ResourceTopic, Name: topic.Name}); c != nil {
			rules = config.BalancerTopicOf(c.Values())
		}
		for id, part := range topic.Partitions() {
			key := statetable.Partition{Topic: topic.ID, Partition: id}
			m := modelPartition(key, part, loads)
			p, isPinned := pinned[key]
			m.Topic, m.LeaderRacks, m.Former, m.Failed = topic.Name, rules.LeaderRacks, former[key], t.failedReplicas(part, e)
			m.Excluded, m.Frozen = rules.Exclude || isPinned, m.Frozen || p.frozen || ours[key]
			foreign := part.Reassigning() && !ours[key]
			if foreign {
				e.reassigning = append(e.reassigning, key)
			}
			if foreign || p.frozen {
				e.holdBack(topic.Name, part, foreign)
			}
			if foreign || isPinned {
				left++
			}
			all = append(all, m)
		}
	}
	if left > 0 {
		e.warnings = append(e.warnings, fmt.Sprintf("the plan leaves out %s because of an operator's reassignment, maintenance or a canceled move in the last %s",
			count(left, "partition", "partitions"), duration(t.planning.settings.pinMs())))
	}
	return all
}

func (e *evaluation) holdBack(topic string, part *image.Partition, reassigning bool) {
	for _, id := range part.Replicas {
		held := e.heldBack[id]
		if reassigning {
			held.reassigning++
			held.topic = cmp.Or(held.topic, topic)
		} else {
			held.canceled++
		}
		e.heldBack[id] = held
	}
}

func modelPartition(key statetable.Partition, part *image.Partition, loads load.Snapshot) balance.Partition {
	m := balance.Partition{
		Index: int32(key.Partition), Replicas: kafka.Int32s(part.Replicas), ISR: kafka.Int32s(part.ISR), Leader: int32(part.Leader),
		Bytes: balance.Unknown, ProduceRate: balance.Unknown, FetchRate: balance.Unknown,
	}
	if part.Reassigning() {
		m.Frozen = true
		m.Target = slices.DeleteFunc(slices.Clone(m.Replicas), func(id int32) bool { return slices.Contains(part.Removing, kafka.BrokerID(id)) })
	}
	size := loads.Partition(load.Key(key), part.Leader, part.Replicas)
	if size.SizeKnown {
		m.Bytes = size.Bytes
	}
	if size.RatesKnown {
		m.ProduceRate, m.FetchRate = size.ProduceRate, size.FetchRate
	}
	if slices.ContainsFunc(part.Replicas, func(id kafka.BrokerID) bool { return len(loads[id].Dirs) > 1 }) {
		for _, id := range part.Replicas {
			dir := balance.Unknown
			if replica, reported := loads[id].Replicas[load.Key(key)]; reported {
				dir = replica.Dir
			}
			m.Dirs = append(m.Dirs, dir)
		}
	}
	return m
}

func (t *Task) plannedMove(m balance.Move, loads load.Snapshot) *plannedMove {
	topic := t.Image.TopicByName(m.Topic)
	key := statetable.Partition{Topic: topic.ID, Partition: kafka.PartitionID(m.Partition)}
	part := topic.Partition(key.Partition)
	size := loads.Partition(load.Key(key), part.Leader, part.Replicas)
	p := &plannedMove{
		key: key, replicaBytes: size.Bytes, produceRate: size.ProduceRate, source: part.Leader,
		Move: balancerstate.Move{Topic: m.Topic, From: part.Replicas, To: brokerIDs(m.To), Goal: string(m.Goal), Reason: fmt.Sprintf("%.500s", m.Reason)},
	}
	if added := int64(len(p.Added())); size.SizeKnown {
		p.Bytes = added * size.CopyBytes
	} else if added > 0 {
		p.Bytes = api.Unknown
	}
	return p
}

// describeBrokers returns the current load of the registered brokers and of the other brokers that have replicas.
func (t *Task) describeBrokers(partitions []balance.Partition, loads load.Snapshot) []api.Broker {
	byID := map[int32]*api.Broker{}
	get := func(id int32) *api.Broker {
		if byID[id] == nil {
			byID[id] = &api.Broker{ID: id, Rack: rackOf(t.Image.Broker(kafka.BrokerID(id))), State: stateOf(t.planning.states, kafka.BrokerID(id))}
		}
		return byID[id]
	}
	for b := range t.Image.Brokers() {
		get(int32(b.ID))
	}
	for i := range partitions {
		p := &partitions[i]
		for _, id := range p.Replicas {
			b := get(id)
			b.Replicas++
			if id == p.Leader {
				b.Leaders++
			}
			b.ReplicaBytes = sum(b.ReplicaBytes, p.Bytes)
			// A partition that is too new to have rates has had little traffic, so it does not make the broker's rates unknown.
			b.BytesInPerSecond += max(p.ProduceRate, 0)
			if id == p.Leader {
				b.BytesOutPerSecond += max(p.FetchRate, 0) + max(p.ProduceRate, 0)*int64(len(p.Replicas)-1)
			}
		}
	}
	var all []api.Broker
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		b := byID[id]
		report, reported := loads[kafka.BrokerID(id)]
		if !reported || report.Problem != "" || report.SizesOnly {
			b.BytesInPerSecond, b.BytesOutPerSecond = api.Unknown, api.Unknown
		}
		b.DiskUsedBytes, b.DiskTotalBytes = diskUsage(report.Dirs)
		all = append(all, *b)
	}
	return all
}

func diskUsage(dirs []load.Dir) (used, total int64) {
	for _, d := range dirs {
		switch {
		case measured(d):
			used, total = used+d.TotalBytes-d.UsableBytes, total+d.TotalBytes
		case !d.Offline:
			return api.Unknown, api.Unknown
		}
	}
	if total == 0 {
		return api.Unknown, api.Unknown
	}
	return used, total
}

// sum adds two sizes, either of which can be api.Unknown.
func sum(a, b int64) int64 {
	if a < 0 || b < 0 {
		return api.Unknown
	}
	return a + b
}

func (t *Task) warnOfMissingLoads(loads load.Snapshot, e *evaluation) {
	var missing, sizesOnly []int32
	var problem string
	for b := range t.Image.Brokers() {
		switch report, reported := loads[b.ID]; {
		case !b.Active():
		case !reported || report.Problem != "":
			missing, problem = append(missing, int32(b.ID)), cmp.Or(problem, report.Problem)
		case report.SizesOnly:
			sizesOnly = append(sizesOnly, int32(b.ID))
		}
	}
	if e.incomplete = len(missing) > 0; e.incomplete {
		effect := "the plan rests on counts alone and disregards disk space"
		if isSilent(loads, kafka.BrokerID(missing[0])) {
			effect = "no replica moves there"
		}
		e.warnings = append(e.warnings, fmt.Sprintf("no load report from %s, so %s: %.500s", brokersText(missing), effect, cmp.Or(problem, "no response")))
	}
	if len(sizesOnly) > 0 {
		e.warnings = append(e.warnings, fmt.Sprintf("no traffic from %s, because Apache Kafka and earlier releases report only sizes",
			brokersText(sizesOnly)))
	}
}

func brokersText(ids []int32) string {
	if len(ids) == 1 {
		return "broker " + joinIDs(ids)
	}
	return "brokers " + joinIDs(ids)
}
