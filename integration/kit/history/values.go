package history

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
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

// Sent records that a value is about to be produced. Each value must be produced only once. Values of the form sender-number must stay in
// the order of their numbers.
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

// Check compares the history with the state observed on one broker and returns the violations, sorted.
func (h *History) Check(o Observed) []string {
	return slices.Sorted(slices.Values(append(h.checkTopics(o.Topics), h.CheckRecords(o.Records)...)))
}

// CheckRecords is like Check, for tests whose clients do not create topics.
func (h *History) CheckRecords(have map[Position]string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var sent []numbered
	for value := range h.sent {
		s, dash := numbered{value: value, producer: value}, strings.LastIndexByte(value, '-')
		if number, err := strconv.ParseInt(value[dash+1:], 10, 64); err == nil && dash >= 0 {
			s.producer, s.number = value[:dash], number
		}
		sent = append(sent, s)
	}
	r := newReplay()
	r.audit(sent, h.surviving(have), have)
	return slices.Sorted(slices.Values(r.violations))
}

func (h *History) checkTopics(have map[string]kafka.TopicID) (out []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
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
