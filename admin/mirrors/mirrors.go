// Package mirrors manages mirrors, which copy topics from another cluster with their offsets. Connect to the destination cluster, call [Alter] to create
// or change a mirror, and call [Get] or [Describe] to follow it. [kvorum/admin/mirrors/verify] compares the copies with their source, and
// [kvorum/admin/mirrors/cutover] makes them writable.
//
// An error matches errors.ErrUnsupported if the cluster runs Apache Kafka or a release without mirrors.
package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/mirror"
)

// The states that this package derives, in addition to the states that leaders report.
const (
	// StateUnknown means that no leader has reported the partition. Its offsets and lags are -1.
	StateUnknown mirror.State = "unknown"
	// StateIncomplete, which only a mirror can have, means that its findings show topics, group offsets or ACLs that are not copied.
	StateIncomplete mirror.State = "incomplete"
	// StateSealed means that the partition has its stop point, and waits for the other partitions of its topic.
	StateSealed mirror.State = "sealed"
	// StatePromoted means that the partition accepts writes.
	StatePromoted mirror.State = "promoted"
)

// Report holds the mirrors of a cluster. Callers must show its Gaps together with its Mirrors.
type Report struct {
	// Mirrors is sorted by name.
	Mirrors []Mirror `json:"mirrors"`
	Gaps    []Gap    `json:"gaps"`
}

// Gap is a live broker that did not describe its mirrors. The partitions that it leads are in StateUnknown.
type Gap struct {
	Broker kafka.BrokerID `json:"broker"`
	// Message is a sentence without a final period. It names the broker.
	Message string `json:"message"`
}

// Mirror is the status of one mirror, combined from all brokers.
type Mirror struct {
	Name string `json:"name"`
	mirror.Mirror
	Summary Summary `json:"summary"`
	// Coordinator is -1 if no broker is available.
	Coordinator kafka.BrokerID `json:"coordinator"`
	// Sync is nil if the coordinator has not reported.
	Sync *mirror.SyncStatus `json:"sync"`
	// TopicStatuses is sorted by name.
	TopicStatuses []Topic `json:"topic_statuses"`
}

// Topic is the status of one mirror topic.
type Topic struct {
	Name string `json:"name"`
	mirror.Topic
	// Propagating is true if a broker has not yet learned the phase.
	Propagating bool    `json:"propagating,omitempty"`
	Summary     Summary `json:"summary"`
	// Partitions has every partition of the topic, indexed by its ID.
	Partitions []Partition `json:"partitions"`
}

// Partition is the status of one partition of a mirror topic.
type Partition struct {
	mirror.PartitionStatus
	// Leader is the broker that has reported the status, or -1.
	Leader kafka.BrokerID `json:"leader"`
	// Stop is set once the partition is sealed.
	Stop *mirror.StopPoint `json:"stop,omitempty"`
	// Suspect is set if the partition may have other keys than its source. It remains after a failover.
	Suspect *mirror.Suspicion `json:"suspect,omitempty"`
	// RecopyEndOffset is the offset that a log that was copied again must reach to replace the old log, or 0.
	RecopyEndOffset kafka.Offset `json:"recopy_end_offset,omitempty"`
}

// Topic returns the topic with the given name, or nil.
func (m *Mirror) Topic(name string) *Topic {
	i, found := slices.BinarySearchFunc(m.TopicStatuses, name, func(t Topic, name string) int { return strings.Compare(t.Name, name) })
	if !found {
		return nil
	}
	return &m.TopicStatuses[i]
}

// Select returns the topics with the given names, or all topics if there are no names. It fails if a name is not a topic of the mirror.
func (m *Mirror) Select(names []string) ([]Topic, error) {
	if len(names) == 0 {
		return slices.Clone(m.TopicStatuses), nil
	}
	var selected []Topic
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		t := m.Topic(name)
		if t == nil {
			return nil, fmt.Errorf("topic %q %w in mirror %s", name, ErrNotFound, m.Name)
		}
		selected = append(selected, *t)
	}
	return selected, nil
}

// Restrict removes all topics but the named ones from the status, its findings and its summary. It does nothing if there are no names.
func (m *Mirror) Restrict(names []string) error {
	topics, err := m.Select(names)
	if err != nil || len(names) == 0 {
		return err
	}
	if m.TopicStatuses = topics; m.Sync != nil {
		m.Sync.Findings = slices.DeleteFunc(m.Sync.Findings, func(f mirror.Finding) bool { return f.Topic != "" && m.Topic(f.Topic) == nil })
	}
	m.summarize()
	return nil
}

// Lacks reports whether a finding is about a source topic that the pattern selects and the mirror could not create.
func (m *Mirror) Lacks(f mirror.Finding) bool {
	return f.Kind.Incomplete() && f.Topic != "" && m.Topic(f.Topic) == nil
}

// Names returns the names of topics.
//
// Unstable: Names is exported only for kvorum's own packages.
func Names(topics []Topic) []string {
	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Name
	}
	return names
}

// ErrNotFound is wrapped by the error for a mirror, or a topic of a mirror, that does not exist.
var ErrNotFound = errors.New("does not exist")

// unsupportedError matches errors.ErrUnsupported.
type unsupportedError struct{}

func (unsupportedError) Error() string {
	return "the cluster does not support mirrors: it runs Apache Kafka or an earlier release of kvorum. A mirror is managed on its destination, " +
		"which must be a kvorum cluster"
}

func (unsupportedError) Is(target error) bool { return target == errors.ErrUnsupported }

// Alter sends a change to the active controller. It requires ALTER on the cluster. errcode.CodeOf returns the code of a rejection.
func Alter(ctx context.Context, c connection.Cluster, change mirror.Change) error {
	client := conn.ControllerClient{Cluster: conn.Of(c), Key: protocol.KeyAlterMirror}
	err := client.Query(ctx, change.Subject(), change, nil)
	if errors.Is(err, conn.ErrNotServed) {
		return unsupportedError{}
	}
	return err
}
