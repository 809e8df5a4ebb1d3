package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
	"kvorum/protocol"
	"kvorum/protocol/mirror"
)

// Preflight makes a broker check the source of a planned mirror. It changes nothing, and requires ALTER on the cluster. credentials is nil to use the
// stored credentials of an existing mirror.
func Preflight(ctx context.Context, c connection.Cluster, name string, settings mirror.Settings, credentials mirror.Credentials) (*mirror.Preflight, error) {
	brokers, err := liveBrokers(ctx, conn.Of(c))
	if err != nil {
		return nil, err
	}
	access := conn.Of(c).Access
	address, failed := conn.FirstSuccess(ctx, addresses(brokers), func(ctx context.Context, address string) (string, error) {
		serves, err := access.ServesOwn(ctx, address, min(access.Timeout, conn.ResponseTimeout), protocol.KeySyncMirror)
		if err == nil && !serves {
			err = unsupportedError{}
		}
		return address, err
	}, func(string) {})
	if failed != nil {
		return nil, failed[0]
	}
	req := mirror.SyncRequest{Mirror: name, Preflight: &mirror.PreflightRequest{Settings: settings, Credentials: credentials}}
	var result mirror.SyncResult
	if err := query(ctx, access, address, protocol.KeySyncMirror, req.Subject(), req, &result); err != nil {
		return nil, err
	}
	if result.Preflight == nil {
		return nil, fmt.Errorf("the response from the broker at %s has no preflight", address)
	}
	return result.Preflight, nil
}

// addresses returns the addresses of at most conn.NodeConcurrency brokers.
func addresses(brokers []cluster.BrokerInfo) []string {
	all := make([]string, min(len(brokers), conn.NodeConcurrency))
	for i := range all {
		all[i] = brokers[i].Address()
	}
	return all
}

// Sync makes the coordinator of a mirror synchronize with the source immediately. The result has a Status, whose Error the caller must check. Sync
// requires ALTER on the cluster.
func Sync(ctx context.Context, c connection.Cluster, req mirror.SyncRequest) (*mirror.SyncResult, error) {
	retries, cancel := context.WithTimeout(ctx, conn.Of(c).Access.Timeout)
	defer cancel()
	return conn.Retry(retries, func() (*mirror.SyncResult, error) {
		m, err := Get(ctx, c, req.Mirror)
		if err != nil {
			return nil, err
		}
		return m.SyncNow(ctx, c, req)
	}, kerr.NotCoordinator)
}

// FreshSync returns the outcome of a successful synchronization that began after the call. It requires only DESCRIBE on the cluster, but is faster with
// ALTER. The outcome is empty if the mirror has nothing left to synchronize.
func (m *Mirror) FreshSync(ctx context.Context, c connection.Cluster) (*mirror.SyncStatus, error) {
	if !m.Paused {
		// Unlike a periodic synchronization, a requested one cannot read a group while a transaction has offsets of that group.
		result, err := m.SyncNow(ctx, c, mirror.SyncRequest{Mirror: m.Name})
		if err == nil && result.Status.Error == "" && !slices.ContainsFunc(result.Status.Groups, func(g mirror.Group) bool { return g.Unread }) {
			return result.Status, nil
		}
	}
	return awaitSync(ctx, c, m.Name)
}

// awaitSync waits for two more periodic synchronizations, because the first one may already be running. It does not compare the clocks of machines.
func awaitSync(ctx context.Context, c connection.Cluster, name string) (*mirror.SyncStatus, error) {
	const timeout, interval = 150 * time.Second, 500 * time.Millisecond // A synchronization can take a minute.
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	seen := map[int64]bool{}
	for {
		switch m, err := Get(ctx, c, name); {
		case err != nil:
			return nil, err
		case m.Ended && !slices.ContainsFunc(m.TopicStatuses, func(t Topic) bool { return t.Phase == mirror.Mirroring }):
			return new(mirror.SyncStatus), nil
		case m.Paused:
			return nil, errors.New("the mirror is paused")
		case m.Sync == nil:
		case m.Sync.Error != "":
			return nil, fmt.Errorf("the synchronization failed: %s", m.Sync.Error)
		case m.Sync.SucceededMs > 0 || len(seen) == 0: // A new coordinator reports 0.
			if seen[m.Sync.SucceededMs] = true; len(seen) > 2 {
				return m.Sync, nil
			}
		}
		if !clock.Sleep(ctx, interval) {
			return nil, fmt.Errorf("wait for the mirror's coordinator to synchronize: %w", ctx.Err())
		}
	}
}

// SyncNow is like Sync, but makes one attempt with the coordinator that m names.
func (m *Mirror) SyncNow(ctx context.Context, c connection.Cluster, req mirror.SyncRequest) (*mirror.SyncResult, error) {
	brokers, err := liveBrokers(ctx, conn.Of(c))
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(brokers, func(b cluster.BrokerInfo) bool { return b.ID == int32(m.Coordinator) })
	if i < 0 {
		return nil, fmt.Errorf("mirror %s has no live coordinator: %w", m.Name, kerr.NotCoordinator)
	}
	result := new(mirror.SyncResult)
	if err := query(ctx, conn.Of(c).Access, brokers[i].Address(), protocol.KeySyncMirror, req.Subject(), req, result); err != nil {
		return nil, fmt.Errorf("synchronize mirror %s on broker %d: %w", m.Name, m.Coordinator, err)
	}
	if result.Status == nil {
		return nil, errors.New("the response from the coordinator has no status")
	}
	return result, nil
}
