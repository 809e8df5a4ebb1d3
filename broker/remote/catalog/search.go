package catalog

import (
	"sync"

	"kvorum/broker/remote/core"
)

// Search looks for a kind of segment that running brokers never add, so it does not scan a metadata partition again that had none. It is safe for
// concurrent use.
type Search struct {
	catalogs *Catalogs
	match    func(core.Partition, core.Segment) bool

	mu      sync.Mutex
	cleared map[*shard]bool
}

// NewSearch returns a search for the segments that match accepts. match has the same restrictions as the function of View.
func (c *Catalogs) NewSearch(match func(core.Partition, core.Segment) bool) *Search {
	return &Search{catalogs: c, match: match, cleared: map[*shard]bool{}}
}

// Find reports whether a catalog has a matching segment. known is false if none was found, but a metadata partition is not loaded.
func (q *Search) Find() (found, known bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	shards := q.catalogs.allShards()
	known = len(shards) > 0
	for _, s := range shards {
		if q.cleared[s] {
			continue
		}
		if found, q.cleared[s] = q.scan(s); found {
			return true, true
		}
		known = known && q.cleared[s]
	}
	return false, known
}

func (q *Search) scan(s *shard) (found, cleared bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if !s.loaded {
		return false, false
	}
	for p, v := range s.catalogs {
		for segment := range v.catalog.All() {
			if q.match(p, segment) {
				return true, false
			}
		}
	}
	return false, true
}
