package resolver

import (
	"context"
	"maps"
	"sync"
	"time"
)

const (
	watchInterval = 250 * time.Millisecond
	// refreshInterval is the time between two routine lookups. The names take turns, so a node's load on DNS does not grow with the cluster.
	refreshInterval = 5 * time.Second
	// retryInterval is the minimum time between two lookups of a name that fails. It grows with each failure, up to refreshInterval.
	retryInterval = time.Second
	// lookupTimeout allows for a first name server that does not respond, which costs 5 seconds by default.
	lookupTimeout = 8 * time.Second
	// maxLookups limits the concurrent lookups of one Watch.
	maxLookups = 32
)

// Hosts maps the host names that a node may need to a version, such as a broker epoch. A host may have a new address if its version has changed.
type Hosts map[string]int64

// lookup is the latest lookup of a watched host.
type lookup struct {
	version   int64
	startedAt time.Time
}

// watcher is the state of one call of Watch, which owns it.
type watcher struct {
	latest    map[string]lookup
	running   map[string]bool
	refreshAt time.Time
}

// Watch resolves names in the background until ctx is done. The node thereby knows the address of a peer before a failover requires the first connection
// to it, and notices the start and the end of an outage. Watch also completes the lookups that were too slow for Dial. hosts must not block.
func (r *Resolver) Watch(ctx context.Context, hosts func() Hosts) {
	r.countWatcher(1)
	defer r.countWatcher(-1)
	var lookups sync.WaitGroup
	defer lookups.Wait()
	w, done := watcher{latest: map[string]lookup{}, running: map[string]bool{}}, make(chan string, maxLookups)
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case host := <-done:
			delete(w.running, host)
		case now := <-ticker.C:
			for _, host := range r.startDue(&w, hosts(), now) {
				lookups.Go(func() {
					r.lookUp(ctx, host)
					done <- host
				})
			}
		}
	}
}

func (r *Resolver) countWatcher(delta int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchers += delta
}

// startDue returns the names to look up now, and marks them as running.
func (r *Resolver) startDue(w *watcher, hosts Hosts, now time.Time) (due []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	start := func(host string) {
		if !w.running[host] && len(w.running) < maxLookups {
			w.running[host], w.latest[host], due = true, lookup{hosts[host], now}, append(due, host)
		}
	}
	var oldest string
	for host, version := range hosts {
		if last, known := w.latest[host]; !known || last.version != version {
			start(host)
		} else if oldest == "" || last.startedAt.Before(w.latest[oldest].startedAt) {
			oldest = host
		}
	}
	if oldest != "" && !now.Before(w.refreshAt) {
		w.refreshAt = now.Add(refreshInterval)
		start(oldest)
	}
	for host, n := range r.names {
		_, watched := hosts[host]
		backoff := min(time.Duration(max(1, n.Failures))*retryInterval, refreshInterval)
		if (n.suspect || watched && n.Failures > 0) && now.Sub(w.latest[host].startedAt) >= backoff {
			start(host)
		}
	}
	maps.DeleteFunc(w.latest, func(host string, l lookup) bool {
		_, watched := hosts[host]
		return !watched && now.Sub(l.startedAt) > refreshInterval
	})
	return due
}

func (r *Resolver) lookUp(ctx context.Context, host string) {
	r.update(host, func(n *name) { n.suspect = false })
	attempt, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if addresses, err := r.dns.LookupNetIP(attempt, "ip", host); len(addresses) > 0 {
		for i := range addresses {
			addresses[i] = addresses[i].Unmap()
		}
		r.update(host, func(n *name) {
			n.all = addresses
			n.resolved(addresses)
		})
	} else if ctx.Err() == nil {
		r.update(host, func(n *name) { n.Failures, n.Err = n.Failures+1, err })
	}
}
