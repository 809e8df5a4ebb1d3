package declared

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// topicctl reads a topicctl document that declares a topic, ACLs or a user. It skips a cluster config.
func (r *reader) topicctl(document mapping) {
	n, meta, spec := document.node, r.mapping(document.get("meta"), "meta"), r.mapping(document.get("spec"), "the spec")
	r.extraFields(document, "meta", "spec")
	has := func(keys ...string) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return !isNull(spec.get(key)) })
	}
	name := r.textOrNone(meta.get("name"), "meta.name")
	if name == "" {
		r.errorf(n, "this file has no meta.name")
		return
	}
	switch at := r.at(n); {
	case has("bootstrapAddrs", "zkAddrs"):
		r.note(n, "this topicctl cluster config is skipped: the connection settings select the cluster")
	case has("acls"):
		if isEmpty(spec.get("acls")) {
			r.gap(n, ScopeUsers, "acls is empty: restore its content, or remove the document")
		}
		r.object(spec.node, "the spec", newField("acls", func(n *yaml.Node) { r.acls(n) }))
	case has("authentication", "mechanism", "password"):
		r.topicctlUser(spec.node, User{Name: name, At: at})
	default:
		r.topicctlTopic(spec.node, Topic{Name: name, At: at})
	}
}

func (r *reader) topicctlTopic(spec *yaml.Node, t Topic) {
	minutes, minutesAt := 0, spec
	t.Configs = map[string]*string{}
	r.object(spec, "the spec of "+t.Name,
		newField("partitions", func(n *yaml.Node) { t.Partitions = r.number(n, "partitions", 1) }),
		newField("replicationFactor", func(n *yaml.Node) { t.Replicas = r.number(n, "replicationFactor", 1) }),
		newField("settings", func(n *yaml.Node) { t.Configs = r.configs(n) }).holding(ScopeTopics),
		newField("placement", func(n *yaml.Node) { r.placement(n, &t) }),
		newField("migration", r.migration),
		newField("retentionMinutes", func(n *yaml.Node) { minutes, minutesAt = r.number(n, "retentionMinutes", 0), n }).holding(ScopeTopics))
	if t.Partitions == 0 { // topicctl requires the field, so the file is probably truncated.
		r.gap(spec, ScopeAll, "topic %s has no partitions field, which topicctl requires: add the field", t.Name)
	}
	for key, value := range t.Configs {
		if value != nil && *value == "" { // topicctl removes a config whose value is empty.
			t.Configs[key] = nil
		}
	}
	if minutes > 0 { // For topicctl, 0 means that the field is not set.
		if t.Configs["retention.ms"] != nil {
			r.errorf(minutesAt, "retentionMinutes conflicts with retention.ms in settings: set only one of them")
		}
		t.Configs["retention.ms"] = new(strconv.FormatInt(int64(minutes)*60_000, 10))
	}
	if n := len(t.Placement); n > 0 && t.Partitions > 0 && n != t.Partitions {
		r.errorf(spec, "staticAssignments lists %s, but the topic declares %d", count(n, "partition"), t.Partitions)
	}
	r.out.Topics = append(r.out.Topics, t)
}

// migration reads the limits for reassignments.
func (r *reader) migration(n *yaml.Node) {
	r.object(n, "migration",
		newField("throttleMB", func(n *yaml.Node) {
			r.out.Throttle = minNonZero(r.out.Throttle, int64(r.number(n, "throttleMB", 0))*1_000_000)
		}),
		newField("partitionBatchSize", func(n *yaml.Node) {
			r.out.AtOnce = minNonZero(r.out.AtOnce, r.number(n, "partitionBatchSize", 0))
		}))
}

// minNonZero returns the smaller of a and b, treating 0 as unset.
func minNonZero[N int | int64](a, b N) N {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// placement reads the replica placement strategy.
func (r *reader) placement(n *yaml.Node, t *Topic) {
	strategy := &yaml.Node{}
	r.object(n, "placement", ignored("picker"), ignored("staticRackAssignments"),
		newField("strategy", func(n *yaml.Node) { strategy = n }),
		newField("staticAssignments", func(n *yaml.Node) { t.Placement = r.brokers(n) }))
	switch strategy.Value {
	case "", "any":
	case "static":
		if len(t.Placement) == 0 || slices.ContainsFunc(t.Placement, func(replicas []int32) bool { return len(replicas) == 0 }) {
			r.errorf(strategy, "placement static needs staticAssignments with at least one broker for each partition")
		}
		return
	default:
		r.errorf(strategy, "unsupported placement strategy %s: use any to let the cluster assign replicas, or static with staticAssignments", strategy.Value)
	}
	t.Placement = nil
}

// brokers reads the replica list of each partition.
func (r *reader) brokers(n *yaml.Node) [][]int32 {
	var all [][]int32
	for _, partition := range r.items(n) {
		var replicas []int32
		for _, broker := range r.items(partition) {
			replicas = append(replicas, int32(r.number(broker, "broker ID", 0)))
		}
		all = append(all, replicas)
	}
	return all
}

// topicctlUser reads a user in either of topicctl's two formats.
func (r *reader) topicctlUser(spec *yaml.Node, u User) {
	mechanism := func(n *yaml.Node) { u.Mechanisms = r.scram(n) }
	password := func(n *yaml.Node) { u.Password = r.password(n, u.Name) }
	r.object(spec, "the spec of "+u.Name,
		newField("name", func(n *yaml.Node) { u.Name = r.text(n, "name") }).holding(ScopeUsers),
		newField("mechanism", mechanism), newField("password", password),
		newField("iterations", func(n *yaml.Node) { u.Iterations = r.number(n, "iterations", 4096) }),
		newField("authentication", func(n *yaml.Node) {
			r.object(n, "authentication", newField("type", mechanism), newField("password", password))
		}),
		newField("authorization", func(n *yaml.Node) { r.authorization(n, strings.TrimSpace(u.Name)) }).holding(ScopeUsers))
	r.addUser(u)
}
