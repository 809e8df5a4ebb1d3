package console

import (
	"context"
	"net/http"
	"sync"
	"time"

	"kvorum/console/web"
)

const (
	// identifyTimeout limits how long a page waits for the facts in its header.
	identifyTimeout = 2 * time.Second
	// identifyRetry is the time between attempts to identify a cluster that does not respond.
	identifyRetry = 10 * time.Second
)

// clusterIdentity holds what the header of every page shows about the cluster. All sessions share it, so it must hold nothing confidential: brokers
// report the cluster ID to every client.
type clusterIdentity struct {
	mu sync.Mutex
	id string
	// migrating is true if the cluster runs on ZooKeeper, or if its migration has not been finalized.
	migrating   bool
	identified  bool
	nextAttempt time.Time
}

func (i *clusterIdentity) get() (id string, migrating bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id, i.migrating
}

// startAttempt reports whether the caller should identify the cluster now.
func (i *clusterIdentity) startAttempt(now time.Time) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.identified || now.Before(i.nextAttempt) {
		return false
	}
	i.nextAttempt = now.Add(identifyRetry)
	return true
}

// observe updates the identity from the data of a page, if that data concerns it.
func (i *clusterIdentity) observe(data any) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch data := data.(type) {
	case overview:
		i.id = data.Info.ClusterID
	case migrationStatus:
		if data.onZooKeeper || data.Progress != nil {
			i.migrating = data.onZooKeeper || !data.Progress.Over()
		}
	}
}

// identify reads the cluster's identity on the first page view, so that later pages need no request for their header. A cluster in KRaft mode cannot
// start a migration, so one attempt is enough, provided that its principal may see the migration.
func (c *Console) identify(r *http.Request) {
	if !c.identity.startAttempt(time.Now()) {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), identifyTimeout)
	defer cancel()
	// The page's own requests report a failure.
	_, _ = c.withCluster(r.WithContext(ctx), func(v *web.Request) error {
		id, err := v.Cluster.ID(v.Ctx)
		if err != nil {
			return err
		}
		status, err := loadMigration(v)
		if err == nil { // The controllers may be unreachable from here.
			c.identity.observe(status)
		}
		c.identity.mu.Lock()
		defer c.identity.mu.Unlock()
		c.identity.id, c.identity.identified = id, status.requires == ""
		return nil
	})
}
