package fair

import (
	"cmp"
	"container/list"
)

// account holds the entries of one owner.
type account struct {
	owner               Owner
	held                int
	regular, expendable list.List // keys, oldest first
	index               int       // position in the heap
}

// accountHeap is a heap whose first account holds the most.
type accountHeap []*account

// surplus returns how much the accounts in the subtree at i hold above level. It stops counting when it has found enough.
func (h accountHeap) surplus(i, level, enough int) int {
	if enough <= 0 || i >= len(h) || h[i].held <= level {
		return 0
	}
	found := h[i].held - level
	found += h.surplus(2*i+1, level, enough-found)
	return found + h.surplus(2*i+2, level, enough-found)
}

// Len implements heap.Interface.
func (h accountHeap) Len() int { return len(h) }

// Less implements heap.Interface. It breaks ties by owner, so that evictions do not depend on the order of earlier releases.
func (h accountHeap) Less(i, j int) bool {
	a, b := h[i], h[j]
	return cmp.Or(cmp.Compare(b.held, a.held), cmp.Compare(a.owner.user, b.owner.user), a.owner.address.Compare(b.owner.address)) < 0
}

// Swap implements heap.Interface.
func (h accountHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

// Push implements heap.Interface.
func (h *accountHeap) Push(x any) {
	added := x.(*account)
	added.index = len(*h)
	*h = append(*h, added)
}

// Pop implements heap.Interface.
func (h *accountHeap) Pop() any {
	last := len(*h) - 1
	removed := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return removed
}
