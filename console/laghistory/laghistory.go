// Package laghistory stores the recent lag of each group in bounded memory. The console's sampler writes to it with its own credentials, and the page of
// a group reads the part that the logged-in principal may see.
package laghistory

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"

	"kvorum/admin/groups"
)

// Limits bounds the memory of a History: about 8 bytes for each sample of each group, and 60 bytes for each subscription.
type Limits struct {
	// Samples is the number of samples that are retained.
	Samples int
	// Groups is the number of groups that have a history. If more groups exist, a free slot goes to the group with the highest lag.
	Groups int
	// Subscriptions is the number of pairs of a group and a topic. A group whose topics exceed the limit is not sampled.
	Subscriptions int
}

// Point is the total lag of a group at one time. Lag is a lower bound if Incomplete is set.
type Point struct {
	TimeMs     int64 `json:"time_ms"`
	Lag        int64 `json:"lag"`
	Incomplete bool  `json:"lag_incomplete,omitempty"`
}

// key replaces a name. Clients choose group names of up to 32 KiB, so storing the names would defeat the limits.
type key [sha256.Size]byte

func keyOf(name string) key { return sha256.Sum256([]byte(name)) }

// value is a Point without its time, packed because a History holds millions. The bits above the two flags are the lag.
type value uint64

const (
	present value = 1 << iota // unset if the group could not be described
	incomplete
	flagBits = iota
	maxLag   = 1<<(64-flagBits) - 1
)

// series is the history of one group.
type series struct {
	// values is aligned with the end of History.times.
	values []value
	// topics holds the time of the latest sample that includes each topic.
	topics map[key]int64
}

// History is the recent lag of a cluster's groups. It is safe for concurrent use.
type History struct {
	limits Limits

	mu            sync.Mutex
	times         []int64 // oldest first
	groups        map[key]*series
	subscriptions int // total size of the topics maps
}

// New returns an empty history.
func New(limits Limits) *History { return &History{limits: limits, groups: map[key]*series{}} }

// Record adds a sample, unless the clock has moved back to before the latest one. If complete is set, groups lists every group, and the history of
// any other group is discarded, because that group was deleted.
func (h *History) Record(timeMs int64, summaries []groups.Summary, complete bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.times); n > 0 && timeMs <= h.times[n-1] {
		return // Visible depends on the order of the times.
	}
	h.times = appendBounded(h.times, timeMs, h.limits.Samples)
	listed := make(map[key]bool, len(summaries))
	for i := range summaries {
		listed[keyOf(summaries[i].Name)] = true
	}
	for name, s := range h.groups {
		s.values = appendBounded(s.values, 0, h.limits.Samples)
		h.subscriptions -= len(s.topics)
		maps.DeleteFunc(s.topics, func(_ key, lastMs int64) bool { return lastMs < h.times[0] })
		h.subscriptions += len(s.topics)
		if !listed[name] && (complete || len(s.topics) == 0) {
			h.remove(name)
		}
	}
	summaries = slices.Clone(summaries)
	slices.SortStableFunc(summaries, func(a, b groups.Summary) int { return cmp.Compare(b.TotalLag, a.TotalLag) })
	for i := range summaries {
		if summaries[i].Error == "" {
			h.add(timeMs, &summaries[i])
		}
	}
}

// add sets the latest value of a group, if the limits allow it.
func (h *History) add(timeMs int64, g *groups.Summary) {
	name := keyOf(g.Name)
	s, tracked := h.groups[name]
	if !tracked {
		if len(h.groups) >= h.limits.Groups {
			return
		}
		s = &series{values: []value{0}, topics: map[key]int64{}}
	}
	topics, added := make([]key, len(g.Topics)), 0
	for i, t := range g.Topics {
		topics[i] = keyOf(t.Topic)
		if _, known := s.topics[topics[i]]; !known {
			added++
		}
	}
	if h.subscriptions+added > h.limits.Subscriptions {
		return
	}
	h.groups[name], h.subscriptions = s, h.subscriptions+added
	for _, topic := range topics {
		s.topics[topic] = timeMs
	}
	latest := value(min(max(g.TotalLag, 0), maxLag))<<flagBits | present
	if g.LagIncomplete {
		latest |= incomplete
	}
	s.values[len(s.values)-1] = latest
}

// appendBounded appends v, after it has removed the oldest element of a full list.
func appendBounded[T any](list []T, v T, limit int) []T {
	if len(list) == limit {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, v)
}

// Forget discards the history of a deleted group, so that a new group with the same name does not inherit it.
func (h *History) Forget(group string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.remove(keyOf(group))
}

func (h *History) remove(name key) {
	if s := h.groups[name]; s != nil {
		h.subscriptions -= len(s.topics)
		delete(h.groups, name)
	}
}

// All returns the history of a group, oldest first.
func (h *History) All(group string) []Point {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.after(h.groups[keyOf(group)], -1)
}

// Visible is like All for a reader that may describe only the given topics. It returns the points after the latest one that includes another topic, and
// reports whether it withheld any.
func (h *History) Visible(group string, topics []string) (points []Point, withheld bool) {
	allowed := make(map[key]bool, len(topics))
	for _, topic := range topics {
		allowed[keyOf(topic)] = true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	s, hiddenUntil := h.groups[keyOf(group)], int64(-1)
	if s != nil {
		for topic, lastMs := range s.topics {
			if !allowed[topic] {
				hiddenUntil = max(hiddenUntil, lastMs)
			}
		}
	}
	return h.after(s, hiddenUntil), hiddenUntil >= 0
}

// after returns the points of s that are later than timeMs. s may be nil.
func (h *History) after(s *series, timeMs int64) []Point {
	points := []Point{}
	if s == nil {
		return points
	}
	times := h.times[len(h.times)-len(s.values):]
	for i, v := range s.values {
		if v&present != 0 && times[i] > timeMs {
			points = append(points, Point{times[i], int64(v >> flagBits), v&incomplete != 0})
		}
	}
	return points
}
