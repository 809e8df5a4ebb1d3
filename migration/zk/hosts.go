package zk

import "sync"

// hosts provides servers to the library in round-robin order, by their configured names. Names are needed to verify certificates and to find a server
// whose address has changed. The library's default provider resolves names once and then dials the addresses.
type hosts struct {
	mu      sync.Mutex
	servers []string
	next    int
	since   int // server at which the current round of failed attempts started
}

// Init sets the list of servers. The library calls it first.
func (h *hosts) Init(servers []string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.servers, h.next, h.since = servers, -1, -1
	return nil
}

// Len returns the number of servers.
func (h *hosts) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.servers)
}

// Next returns the next server. again is true if every server has been tried since the last successful connection.
func (h *hosts) Next() (server string, again bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.next = (h.next + 1) % len(h.servers)
	again = h.next == h.since
	h.since = max(h.since, 0)
	return h.servers[h.next], again
}

// Connected records that the connection to the last server succeeded.
func (h *hosts) Connected() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.since = h.next
}
