// Package httplimit limits the connections and the concurrent work of the HTTP ports of a node and of the console, so that one client cannot exclude the
// others.
package httplimit

import (
	"cmp"
	"net/netip"
	"sync"

	"kvorum/internal/bounded/fair"
)

// OwnerOf returns the owner that is charged for a client. user is empty unless the client has authenticated. remoteAddr is the peer of the connection, as
// HOST:PORT, and never an address from a header.
func OwnerOf(user, remoteAddr string) fair.Owner {
	peer, _ := netip.ParseAddrPort(remoteAddr) // Peers without an IP address share the zero address.
	return fair.OwnerOf(user, peer.Addr().Unmap())
}

// Table limits long-lived entries, such as connections. One owner can use all slots until another owner needs one. The owner with the most
// slots then loses an idle one, or else the least recently used one.
type Table struct {
	limit  int
	mu     sync.Mutex
	ledger fair.Ledger[*Slot]
}

// NewTable returns a table with limit slots.
func NewTable(limit int) *Table { return &Table{limit: limit} }

// Slot is an entry of a Table.
type Slot struct {
	table    *Table
	evict    func()
	owner    fair.Owner // guarded by table.mu, as is released
	released bool
}

// Admit returns a slot, or nil if the table is full and the owner already has its share. The table calls evict if it gives the slot to another owner.
func (t *Table) Admit(owner fair.Owner, evict func()) *Slot {
	slot := &Slot{table: t, evict: evict, owner: owner}
	var victim *Slot
	t.mu.Lock()
	admitted := t.ledger.Admits(owner, 1, t.limit)
	if admitted {
		t.ledger.Cache(slot, owner, 1, t.limit, false, func(s *Slot) { victim, s.released = s, true })
	}
	t.mu.Unlock()
	if !admitted {
		return nil
	}
	if victim != nil {
		victim.evict()
	}
	return slot
}

// Release frees the slot, unless it is already free or was evicted.
func (s *Slot) Release() {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.table.ledger.Release(s)
	s.released = true
}

// touch marks the slot as recently used. It also changes the owner, unless owner is zero.
func (s *Slot) touch(owner fair.Owner, idle bool) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if !s.released {
		s.owner = cmp.Or(owner, s.owner)
		t.ledger.Cache(s, s.owner, 1, t.limit, idle, nil) // The table does not grow, so nothing is evicted.
	}
}
