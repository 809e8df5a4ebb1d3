package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/internal/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/protocol"
	"kvorum/protocol/mirror"
)

// Preflight makes a broker check the source of a planned mirror. It changes nothing, and requires ALTER on the cluster. credentials is nil to use the
// stored credentials of an existing mirror.
func Preflight(ctx context.Context, c *admin.Cluster, name string, settings mirror.Settings, credentials mirror.Credentials) (*mirror.Preflight, error) {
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
func Sync(ctx context.Context, c *admin.Cluster, req mirror.SyncRequest) (*mirror.SyncResult, error) {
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

// SyncNow is like Sync, but makes one attempt with the coordinator that m names.
func (m *Mirror) SyncNow(ctx context.Context, c *admin.Cluster, req mirror.SyncRequest) (*mirror.SyncResult, error) {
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
