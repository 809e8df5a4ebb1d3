// Package history records the operations of a test's clients and their outcomes, and checks them against the final state of the cluster: no
// acknowledged operation may be lost. The package does not depend on a cluster. Its own tests verify that it detects invalid histories.
package history

import (
	"fmt"
	"slices"
	"sync"

	"kvorum/internal/kafka"
)

// Outcome is what a client knows about the result of an operation.
type Outcome int

// The possible outcomes. An operation that failed or never returned may still have taken effect, so its outcome is Maybe.
const (
	NotRequested Outcome = iota
	Maybe
	Acknowledged
)

// Position is the partition and offset of a record.
type Position struct {
	Partition int32
	Offset    int64
}

// topicHistory holds the outcomes of the operations on one topic.
type topicHistory struct {
	created, deleted Outcome
	id               kafka.TopicID // set if the creation was acknowledged
}

// History holds the clients' operations and their outcomes. It is safe for concurrent use. It grows with every operation of a test.
type History struct {
	mu     sync.Mutex
	topics map[string]topicHistory
	sent   map[string]bool       // set of produced values
	acked  map[Position][]string // values by acknowledged position

	// Crash sets these fields.
	sentBeforeCrash map[string]bool
	disks           []map[Position]string
}

// New returns an empty history.
func New() *History {
	return &History{topics: map[string]topicHistory{}, sent: map[string]bool{}, acked: map[Position][]string{}}
}

// Created records the creation of a topic. id is used only if the creation was acknowledged. Record the outcome Maybe before sending the request.
func (h *History) Created(name string, o Outcome, id kafka.TopicID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.topics[name]
	t.created, t.id = o, id
	h.topics[name] = t
}

// Deleted records the deletion of a topic.
func (h *History) Deleted(name string, o Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.topics[name]
	t.deleted = o
	h.topics[name] = t
}

// Sent records that a value is about to be produced. Each value must be produced only once.
func (h *History) Sent(value string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sent[value] = true
}

// Acked records that a value was acknowledged at a position.
func (h *History) Acked(value string, at Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acked[at] = append(h.acked[at], value)
}

// Counts returns how many creations, deletions and records were acknowledged.
func (h *History) Counts() (created, deleted, records int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.topics {
		if t.created == Acknowledged {
			created++
		}
		if t.deleted == Acknowledged {
			deleted++
		}
	}
	return created, deleted, len(h.acked)
}

// Observed is the final state of a cluster.
type Observed struct {
	Topics  map[string]kafka.TopicID
	Records map[Position]string
}

// Check compares the history with the state observed on one broker and returns the violations, sorted. Violations use the names from Jepsen's queue
// checker if it has an equivalent.
func (h *History) Check(o Observed) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	violations := slices.Concat(h.checkTopics(o.Topics), h.checkRecords(o.Records), checkOrder(o.Records))
	slices.Sort(violations)
	return violations
}

// CheckRecords is like Check, for tests whose clients do not create topics.
func (h *History) CheckRecords(have map[Position]string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	violations := slices.Concat(h.checkRecords(have), checkOrder(have))
	slices.Sort(violations)
	return violations
}

func (h *History) checkTopics(have map[string]kafka.TopicID) []string {
	var out []string
	for name, t := range h.topics {
		id, exists := have[name]
		switch {
		case exists && t.deleted == Acknowledged:
			out = append(out, fmt.Sprintf("undeleted-topic: %s exists after its acknowledged deletion", name))
		case !exists && t.created == Acknowledged && t.deleted == NotRequested:
			out = append(out, fmt.Sprintf("lost-topic: %s does not exist after its acknowledged creation", name))
		case exists && t.created == Acknowledged && id != t.id:
			out = append(out, fmt.Sprintf("changed-topic: %s was created with ID %v but has ID %v", name, t.id, id))
		}
	}
	for name := range have {
		if _, requested := h.topics[name]; !requested {
			out = append(out, fmt.Sprintf("unasked-topic: %s exists but was never created", name))
		}
	}
	return out
}

func (h *History) checkRecords(have map[Position]string) []string {
	var out []string
	forks := h.forks(have)
	for at, values := range h.acked {
		got, exists := have[at]
		fork, forked := forks[at.Partition]
		for _, value := range values {
			switch {
			case !h.required(value, at):
			case forked && at.Offset >= fork && h.sentBeforeCrash[value]: // The record is on the losing branch.
			case !exists:
				out = append(out, fmt.Sprintf("lost-write: %s was acknowledged at %v, but that position has no record", value, at))
			case got != value:
				out = append(out, fmt.Sprintf("inconsistent-offsets: %s was acknowledged at %v, but that position holds %s", value, at, got))
			}
		}
	}
	places := map[string]int{}
	for at, value := range have {
		if places[value]++; places[value] == 2 {
			out = append(out, fmt.Sprintf("duplicate: %s appears more than once", value))
		}
		if !h.sent[value] {
			out = append(out, fmt.Sprintf("unsent: %s is at %v but was never sent", value, at))
		}
	}
	return out
}
