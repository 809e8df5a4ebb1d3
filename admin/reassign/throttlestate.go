package reassign

import (
	"context"
	"maps"
	"slices"
	"sync"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
)

// throttler starts and throttles reassignments. A connection has one, which remembers the throttles that it has replaced until the plan ends.
type throttler struct {
	*conn.Cluster
	rates throttleState
}

type throttlerKey struct{}

// throttlerOf returns the throttler of a connection, and creates it on first use.
func throttlerOf(cl connection.Cluster) *throttler {
	c := conn.Of(cl)
	t, _ := c.State.LoadOrStore(throttlerKey{}, &throttler{Cluster: c})
	return t.(*throttler)
}

// throttleState is the state that a throttler keeps in order to preserve throttles that others have set.
type throttleState struct {
	mu sync.Mutex
	// set maps each broker whose rates this throttler has set to its previous, external rates.
	set map[int32]rates
	// foreign holds the reassignments that other tools have throttled. A caller that waits for them also removes their throttles.
	foreign map[string]map[int32]bool
	// later holds the moves of a throttled plan that have not started.
	later map[topicpart.Key]bool
}

// remember saves the previous rates before new rates are set. Only the first call for a broker has an effect.
func (r *throttleState) remember(wanted map[int32]map[string]*string, before map[int32]rates) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.set == nil {
		r.set = map[int32]rates{}
	}
	for b := range wanted {
		if _, ok := r.set[b]; !ok {
			r.set[b] = before[b]
		}
	}
}

// note records the reassignments that other tools have throttled, and reports whether there are any.
func (r *throttleState) note(moving []Moving, lists map[string]throttledReplicas) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := false
	for _, m := range moving {
		if lists[m.Topic].foreign(m) {
			if r.foreign == nil {
				r.foreign = map[string]map[int32]bool{}
			}
			topicpart.Put(r.foreign, m.Topic, m.Partition, true)
			found = true
		}
	}
	return found
}

// others returns a copy of the set of reassignments that other tools have throttled.
func (r *throttleState) others() map[string]map[int32]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := map[string]map[int32]bool{}
	for topic, partitions := range r.foreign {
		found[topic] = maps.Clone(partitions)
	}
	return found
}

// promise records whether the moves of a plan must be throttled when they start. It overrides earlier plans for the same partitions.
func (r *throttleState) promise(moves []Move, throttled bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.later == nil {
		r.later = map[topicpart.Key]bool{}
	}
	for _, m := range moves {
		at := topicpart.Key{Topic: m.Topic, Partition: m.Partition}
		if delete(r.later, at); throttled {
			r.later[at] = true
		}
	}
}

// promised returns the moves that must be throttled when they start.
func (r *throttleState) promised(moves []Move) []Move {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(moves), func(m Move) bool { return !r.later[topicpart.Key{Topic: m.Topic, Partition: m.Partition}] })
}

// forget clears the state. It returns the saved rates and whether other tools had throttled any reassignments.
func (r *throttleState) forget() (set map[int32]rates, foreign bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	set, foreign = r.set, len(r.foreign) > 0
	r.set, r.foreign, r.later = nil, nil, nil
	return set, foreign
}

// noteThrottled records which reassignments other tools have throttled, and reports whether there are any.
func (c *throttler) noteThrottled(ctx context.Context, moving []Moving) (bool, error) {
	lists, err := readThrottleLists(ctx, c.Cluster, slices.Collect(maps.Keys(byTopic(moving))))
	return c.rates.note(moving, lists), err
}
