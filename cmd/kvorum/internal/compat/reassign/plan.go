package reassign

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/jsonfile"
)

// placedPartition is a partition and its replicas, as they appear in a reassignment file.
type placedPartition struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Replicas  []int32  `json:"replicas"`
	LogDirs   []string `json:"log_dirs"`
}

func (p *placedPartition) name() string { return output.PartitionName(p.Topic, p.Partition) }

func comparePlaced(a, b placedPartition) int {
	if n := strings.Compare(a.Topic, b.Topic); n != 0 {
		return n
	}
	return int(a.Partition - b.Partition)
}

// replicaOn identifies the replica of a partition on one broker.
type replicaOn struct {
	topic     string
	partition int32
	broker    int32
}

func (r replicaOn) String() string { return fmt.Sprintf("%s-%d-%d", r.topic, r.partition, r.broker) }

func compareReplicas(a, b replicaOn) int {
	if a.broker != b.broker {
		return int(a.broker - b.broker)
	}
	return comparePlaced(placedPartition{Topic: a.topic, Partition: a.partition}, placedPartition{Topic: b.topic, Partition: b.partition})
}

// anyDir is the log directory value that lets the broker choose.
const anyDir = "any"

// reassignment is a parsed --reassignment-json-file.
type reassignment struct {
	partitions []placedPartition
	dirs       map[replicaOn]string // only for replicas with an explicit log directory
}

func parseReassignment(text []byte) (*reassignment, error) {
	var file struct {
		Version    *int
		Partitions []placedPartition
	}
	if err := parsePlanFile(text, &file, func() *int { return file.Version }, "partitions", "topic", "partition", "replicas"); err != nil {
		return nil, err
	}
	r := &reassignment{partitions: file.Partitions, dirs: map[replicaOn]string{}}
	for _, p := range file.Partitions {
		if p.LogDirs == nil {
			continue
		}
		if len(p.LogDirs) != len(p.Replicas) {
			return nil, adminFailed("Size of replicas list %s is different from size of log dirs list [%s] for partition %s",
				javaList(p.Replicas), strings.Join(p.LogDirs, ", "), p.name())
		}
		for i, dir := range p.LogDirs {
			if dir != anyDir {
				r.dirs[replicaOn{p.Topic, p.Partition, p.Replicas[i]}] = dir
			}
		}
	}
	return r, nil
}

func parseTopicsToMove(text []byte) ([]string, error) {
	var file struct {
		Version *int
		Topics  []struct{ Topic string }
	}
	if err := parsePlanFile(text, &file, func() *int { return file.Version }, "topics", "topic"); err != nil {
		return nil, err
	}
	var topics []string
	for _, t := range file.Topics {
		if slices.Contains(topics, t.Topic) {
			return nil, adminFailed("List of topics to reassign contains duplicate entries: [%s]", t.Topic)
		}
		topics = append(topics, t.Topic)
	}
	return topics, nil
}

// parsePlanFile parses one of the tool's JSON files. The version must be 1 or absent, and each entry of list must have the required fields.
func parsePlanFile(text []byte, file any, version func() *int, list string, required ...string) error {
	const class = "org.apache.kafka.server.common.AdminOperationException"
	if _, err := jsonfile.UnmarshalList(text, file, list, required...); err != nil {
		return failure(class, "The input string is not a valid JSON: "+err.Error())
	}
	if v := version(); v != nil && *v != 1 {
		return failure(class, fmt.Sprintf("Not supported version field value %d", *v))
	}
	return nil
}

// check performs the validation that does not depend on the state of the cluster.
func (r *reassignment) check() error {
	if len(r.partitions) == 0 {
		return adminFailed("Partition reassignment list cannot be empty")
	}
	seen := map[string]bool{}
	for _, p := range r.partitions {
		sorted := slices.Sorted(slices.Values(p.Replicas))
		switch {
		case len(p.Replicas) == 0:
			return adminFailed("Partition replica list cannot be empty")
		case seen[p.name()]:
			return adminFailed("Partition reassignment contains duplicate topic partitions: %s", p.name())
		}
		seen[p.name()] = true
		for i := 1; i < len(sorted); i++ {
			if sorted[i] == sorted[i-1] {
				return adminFailed("Partition replica lists may not contain duplicate entries: %s contains multiple entries for %d", p.name(), sorted[i])
			}
		}
	}
	return nil
}

func (r *reassignment) sorted() []placedPartition {
	return slices.SortedFunc(slices.Values(r.partitions), comparePlaced)
}

func (r *reassignment) names() []string {
	var names []string
	for _, p := range r.sorted() {
		names = append(names, p.name())
	}
	return names
}

func (r *reassignment) topics() []string {
	var topics []string
	for _, p := range r.partitions {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// brokers returns all brokers that get a replica.
func (r *reassignment) brokers() []int32 {
	var ids []int32
	for _, p := range r.partitions {
		ids = append(ids, p.Replicas...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// assignmentJSON formats partitions as a single-line reassignment file.
func assignmentJSON(partitions []placedPartition, dirs map[replicaOn]string) string {
	file := struct {
		Version    int               `json:"version"`
		Partitions []placedPartition `json:"partitions"`
	}{1, []placedPartition{}}
	for _, p := range partitions {
		p.LogDirs = make([]string, len(p.Replicas))
		for i, b := range p.Replicas {
			p.LogDirs[i] = anyDir
			if dir, ok := dirs[replicaOn{p.Topic, p.Partition, b}]; ok {
				p.LogDirs[i] = dir
			}
		}
		file.Partitions = append(file.Partitions, p)
	}
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	cli.Must(e.Encode(file))
	return strings.TrimSpace(text.String())
}

// javaList formats IDs as Java prints a list.
func javaList(ids []int32) string {
	return "[" + strings.ReplaceAll(java.JoinIDs(ids), ",", ", ") + "]"
}
