package console

import (
	"sync"
	"time"
)

const (
	// refreshInterval is the minimum time between refreshes of an open page. The interval is also at least refreshCostFactor times the page's load time.
	refreshInterval, refreshCostFactor = 5 * time.Second, 30
	// maxFollowers limits the number of tabs that receive updates. On a node, each holds one of the 96 connections available to browsers.
	maxFollowers = 64
)

// snapshot is the content of a page at one time, encoded as a server-sent event with an ID.
type snapshot struct {
	id    string
	event []byte
}

// pageState is the latest snapshot of a page and its refresh schedule.
type pageState struct {
	snapshot
	version int           // number of refreshes so far
	updated chan struct{} // closed at the next refresh
	due     time.Time     // time of the next refresh
}

// livePage is an open page, shared by all browser tabs of a session. One follower queries the cluster on behalf of all.
type livePage struct {
	refreshSlot chan struct{} // capacity 1; held by the follower that refreshes
	pageState   pageState     // guarded by livePages.mu, as is followers
	followers   int
}

// livePages tracks all open pages.
type livePages struct {
	over chan struct{} // closed when the console shuts down
	end  func()

	mu     sync.Mutex
	byPage map[string]*livePage
}

func newLivePages() *livePages {
	over := make(chan struct{})
	return &livePages{over: over, end: sync.OnceFunc(func() { close(over) }), byPage: map[string]*livePage{}}
}

// join adds a follower to a page until leave is called. It returns the page and the version that the follower already has.
// For a reconnecting follower, it schedules an immediate refresh if the page has no snapshot yet.
func (all *livePages) join(page string, returning bool, now time.Time, refreshDelay time.Duration) (s *livePage, from int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for name, other := range all.byPage { // Retain pages without followers until they are stale, because browsers reconnect soon.
		if other.followers == 0 && (now.After(other.pageState.due) || len(all.byPage) >= maxFollowers) {
			delete(all.byPage, name)
		}
	}
	s = all.byPage[page]
	if s == nil {
		s = &livePage{refreshSlot: make(chan struct{}, 1), pageState: pageState{updated: make(chan struct{}), due: now.Add(refreshDelay)}}
		all.byPage[page] = s
	}
	if returning && s.pageState.version == 0 {
		s.pageState.due = now
	}
	s.followers++
	if returning {
		return s, 0
	}
	return s, s.pageState.version
}

func (all *livePages) leave(s *livePage) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s.followers--
}

func (all *livePages) now(s *livePage) pageState {
	all.mu.Lock()
	defer all.mu.Unlock()
	return s.pageState
}

// put publishes a snapshot to all followers of a page and schedules the next refresh.
func (all *livePages) put(s *livePage, now snapshot, due time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	before := s.pageState.updated
	s.pageState = pageState{now, s.pageState.version + 1, make(chan struct{}), due}
	close(before)
}
