package core

import (
	"cmp"
	"slices"
)

// Download is the state in which a read of remote storage has left one partition of a fetch. A fetch reads the cache for all its partitions first, and
// then calls StartDownloads.
type Download struct {
	// Active is true if the read returned records, its download is in progress, or it waits in a pause of background work.
	Active bool
	// Start is nil unless the read needs a download that has not started. Unless force is true, it starts the download only if no unread chunk must be
	// evicted for it. It reports whether the download is in progress.
	Start func(force bool) bool
	// Ticket orders the downloads. The partition that has waited longest has the lowest ticket.
	Ticket uint64
}

// Deferred reports whether the read still needs a download to start. Nothing wakes such a read, so the fetch must repeat it. d may be nil.
func (d *Download) Deferred() bool { return d != nil && d.Start != nil }

// StartDownloads starts the downloads of one fetch that fit into the cache. If no partition is active, it starts one download in any case, so a fetch
// never waits for another consumer. It reorders the slice.
func StartDownloads(downloads []*Download) {
	active := slices.ContainsFunc(downloads, func(d *Download) bool { return d.Active })
	slices.SortStableFunc(downloads, func(a, b *Download) int { return cmp.Compare(a.Ticket, b.Ticket) })
	for _, d := range downloads {
		if d.Deferred() && d.Start(!active) {
			d.Start, d.Active, active = nil, true, true
		}
	}
}
