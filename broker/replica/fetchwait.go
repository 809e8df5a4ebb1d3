package replica

import (
	"context"
	"runtime"
)

// awaitBytes sleeps until the partitions may have MinBytes, reads again what has changed, and
// so on until they have.
func (ps *Partitions) awaitBytes(ctx context.Context, o *FetchOptions, in []FetchPartition, out []FetchResult, bytes int) {
	w := newWait(len(in), int64(o.MinBytes))
	defer w.release()
	w.got.Store(int64(bytes))
	for i := range out {
		w.watchFetch(&out[i], o.sees())
	}
	timer := ps.clock.NewTimer(o.MaxWait)
	defer timer.Stop()
	for last := false; !last; {
		began := ps.clock.Now()
		select {
		case <-w.wake:
			runtime.Gosched() // appends that are about to be made travel with the one that was
		case <-o.Sleepers.stirred():
			runtime.Gosched()
			last = true
		case <-timer.C():
			last = true
		case <-ctx.Done():
			last = true
		}
		if o.Waited != nil {
			o.Waited(ps.clock.Now().Sub(began))
		}
		w.got.Store(0)
		pass := ps.reread(o, in, out) // also where no records have come: a follower waits for the high watermark, too
		last = last || pass.urgent || w.got.Add(int64(pass.bytes)) >= int64(o.MinBytes) || behind(out, pass.bytes)
	}
}

// behind reports whether an answer of so many bytes leaves out records that are there: a read ends with its
// segment, and with the last whole batch that has room. No wait adds those. An answer without bytes would be asked
// for again at once, in a circle.
func behind(out []FetchResult, bytes int) bool {
	for i := 0; i < len(out) && bytes > 0; i++ {
		r := &out[i]
		if r.from < r.upTo && r.leavesOut() {
			return true
		}
		r.from = r.upTo // it is looked up once for each read
	}
	return false
}

// leavesOut reports whether the last batch that the reader may have is not among Records.
func (r *FetchResult) leavesOut() bool {
	log := r.partition.Log()
	first, err := log.Locate(r.from)
	if err != nil {
		return false // the next read tells what is wrong
	}
	last, err := log.Locate(r.upTo - 1)
	return err == nil && (last.Segment != first.Segment || last.Position+last.Size-first.Position > int64(r.Records.Len()))
}

// watchFetch puts the wait into the list of a partition that was read. If that
// has changed since, the wait is over.
func (w *wait) watchFetch(r *FetchResult, sees visibility) {
	if r.partition == nil {
		return
	}
	entry := w.add(r.partition)
	entry.sees = sees
	r.partition.mu.Lock()
	defer r.partition.mu.Unlock()
	if r.partition.changes != r.changes {
		w.got.Add(1)
		w.fire()
	}
	r.partition.fetches.push(entry)
}

// outdated reports whether the partition has changed since it was read.
func (r *FetchResult) outdated() bool {
	r.partition.mu.Lock()
	defer r.partition.mu.Unlock()
	return r.partition.changes != r.changes
}
