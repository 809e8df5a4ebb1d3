// Package fair divides a table of limited size among the principals that fill it. One principal may use the whole table while no other principal
// needs it, but cannot keep another principal from its share. The caller stores the entries, and records their owners and sizes in a Ledger.
//
// A table uses one of three methods to add entries, depending on what the loss of an entry costs:
//
//   - Admit, if entries can be evicted, and an owner's existing entries are worth more than its new ones.
//   - Cache, if entries can be evicted, and the latest ones are worth the most.
//   - Overcommit, if entries must never be evicted.
//
//kvorum:pure
package fair

import (
	"container/heap"
	"container/list"
	"net/netip"
)

// Owner is a party that competes for a table: a user, or the IP address of unauthenticated clients.
type Owner struct {
	user    string
	address netip.Addr
}

// OwnerOf returns the owner that is charged for a client. user is the name of the principal without its type, or empty if the client has not
// authenticated. OwnerOf does not allocate.
func OwnerOf(user string, address netip.Addr) Owner {
	if user == "" || user == "ANONYMOUS" {
		return Owner{address: address}
	}
	return Owner{user: user}
}

// String returns the user name or the address.
func (o Owner) String() string {
	if o.user == "" {
		return o.address.String()
	}
	return o.user
}

// Ledger records the owner and size of each entry of a table. The caller chooses the unit of sizes and limits. The zero value is an empty Ledger. A
// Ledger is not safe for concurrent use.
type Ledger[K comparable] struct {
	entries  map[K]entry
	accounts map[Owner]*account // the owners that have entries
	largest  accountHeap
	used     int
}

type entry struct {
	account *account
	queue   *list.List // the list of account that contains element
	element *list.Element
	size    int
}

// Used returns the total size of the entries.
func (l *Ledger[K]) Used() int { return l.used }

// Has reports whether an entry exists.
func (l *Ledger[K]) Has(key K) bool {
	_, ok := l.entries[key]
	return ok
}

// Held returns the total size of an owner's entries.
func (l *Ledger[K]) Held(owner Owner) int {
	if a := l.accounts[owner]; a != nil {
		return a.held
	}
	return 0
}

// Admits reports whether Admit would succeed.
func (l *Ledger[K]) Admits(owner Owner, size, limit int) bool {
	missing := l.used + size - limit
	return missing <= 0 || l.largest.surplus(0, l.Held(owner)+size, missing) >= missing
}

// Admit adds an entry, or adds size to an existing entry of the same owner. If the table is full, Admit releases the latest entries of the owners
// that hold the most, and passes them to evict. It takes only from owners that hold more than this owner will, so two owners never evict each other
// in turn. If that cannot free enough, Admit changes nothing and returns false.
func (l *Ledger[K]) Admit(key K, owner Owner, size, limit int, evict func(K)) bool {
	if !l.Admits(owner, size, limit) {
		return false
	}
	l.shrink(limit-size, (*list.List).Back, evict)
	l.charge(key, owner, size, false)
	return true
}

// Cache adds or replaces an entry as its owner's latest. While the table exceeds the limit, Cache then releases the oldest entry of the owner that
// holds the most, and passes it to evict. That can be the new entry. An owner loses its expendable entries before its other entries.
func (l *Ledger[K]) Cache(key K, owner Owner, size, limit int, expendable bool, evict func(K)) {
	l.Release(key)
	l.charge(key, owner, size, expendable)
	l.shrink(limit, (*list.List).Front, evict)
}

// Overcommit is like Admit, but never evicts. The table exceeds the limit instead, as far as Usage.Allows permits.
func (l *Ledger[K]) Overcommit(key K, owner Owner, size, limit int) bool {
	u := Usage{Total: l.used, Held: l.Held(owner), Others: len(l.accounts)}
	if l.accounts[owner] != nil {
		u.Others--
	}
	if !u.Allows(size, limit) {
		return false
	}
	l.charge(key, owner, size, false)
	return true
}

// MaxOvercommit is the multiple of its limit that a table without eviction can reach.
const MaxOvercommit = 2

// Usage describes a table without eviction from the view of one owner. A table that is derived from durable state computes it and needs no Ledger.
type Usage struct {
	// Total is the size of all entries, and Held is the size of this owner's entries.
	Total, Held int
	// Others is the number of other owners that have entries. It matters only if the table is full.
	Others int
}

// Allows reports whether the owner may add size. Beyond the limit, an owner may hold at most an equal share of the limit, so the table returns to its
// limit as the entries of larger owners end. It may also hold at most a quarter of the unused reserve, so that a few owners cannot exhaust it.
func (u Usage) Allows(size, limit int) bool {
	reserve := MaxOvercommit*limit - u.Total
	return u.Total+size <= limit || u.Held+size <= min(limit/(u.Others+1), (reserve+3)/4)
}

// Release removes an entry, if it exists. An evict function may call it.
func (l *Ledger[K]) Release(key K) {
	e, ok := l.entries[key]
	if !ok {
		return
	}
	delete(l.entries, key)
	e.queue.Remove(e.element)
	a := e.account
	a.held, l.used = a.held-e.size, l.used-e.size
	if a.regular.Len()+a.expendable.Len() > 0 {
		heap.Fix(&l.largest, a.index)
		return
	}
	heap.Remove(&l.largest, a.index)
	delete(l.accounts, a.owner)
}

// charge adds size to an entry, and creates the entry if necessary.
func (l *Ledger[K]) charge(key K, owner Owner, size int, expendable bool) {
	if l.entries == nil {
		l.entries, l.accounts = map[K]entry{}, map[Owner]*account{}
	}
	e, ok := l.entries[key]
	if !ok {
		if e.account = l.accounts[owner]; e.account == nil {
			e.account = &account{owner: owner}
			l.accounts[owner] = e.account
			heap.Push(&l.largest, e.account)
		}
		if e.queue = &e.account.regular; expendable {
			e.queue = &e.account.expendable
		}
		e.element = e.queue.PushBack(key)
	}
	e.size, e.account.held, l.used = e.size+size, e.account.held+size, l.used+size
	l.entries[key] = e
	heap.Fix(&l.largest, e.account.index)
}

// shrink evicts entries of the largest owners until their total size is at most target.
func (l *Ledger[K]) shrink(target int, choose func(*list.List) *list.Element, evict func(K)) {
	for l.used > target {
		victim := choose(&l.largest[0].expendable)
		if victim == nil {
			victim = choose(&l.largest[0].regular)
		}
		key := victim.Value.(K)
		l.Release(key)
		evict(key)
	}
}
