package node

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/release"
	"kvorum/protocol"
	"kvorum/security/link"
)

const (
	// releaseQueryTimeout limits the query of one controller's release.
	releaseQueryTimeout = 5 * time.Second
	// releaseQueryInterval is the pause between the queries of a node that has not found its quorum yet.
	releaseQueryInterval = time.Second
)

// checkControllerReleases returns an error if a configured controller runs an unsupported release. It queries the running processes, because their stored
// registrations are outdated after an upgrade with a full stop. It ends once the node has found its quorum, so that one old controller that is started
// later cannot stop a whole cluster.
func (n *running) checkControllerReleases(ctx context.Context, c *controllerRole) error {
	addresses := slices.Clone(n.cfg.BootstrapServers)
	for _, v := range n.cfg.Voters {
		addresses = append(addresses, v.Endpoint)
	}
	for {
		leader := kafka.NoNode
		if c != nil {
			leader = c.ctl.State().Leader
		}
		if leader == n.cfg.ID && len(addresses) < 2 {
			return nil
		}
		var responded atomic.Bool
		queries, round := errgroup.WithContext(ctx)
		for _, address := range addresses {
			queries.Go(func() error {
				versions := n.controllerVersions(round, n.cfg.ControllerListener.At(address))
				if versions == nil {
					return nil
				}
				if responded.Store(true); isUnsupportedController(versions) {
					return fmt.Errorf("the controller at %s runs kvorum 0.9.0 or earlier, which cannot be in a cluster with this release: %s; "+
						"this node has opened its data, so do not start it with a release before 0.10.0", kafka.HostPort(address.Host, address.Port), release.UpgradeAdvice)
				}
				return nil
			})
		}
		if err := queries.Wait(); err != nil || leader != kafka.NoNode || c == nil && responded.Load() || !clock.Sleep(ctx, releaseQueryInterval) {
			return err
		}
	}
}

// controllerVersions returns the APIs that a controller serves, or nil if the controller does not respond.
func (n *running) controllerVersions(ctx context.Context, at kafka.Endpoint) *kmsg.ApiVersionsResponse {
	ctx, cancel := context.WithTimeout(ctx, releaseQueryTimeout)
	defer cancel()
	conn, err := link.Open(ctx, at, link.Options{
		Dial: n.dialer.Dial, ClientID: fmt.Sprintf("kvorum-start-%d", n.cfg.ID), Peer: "controller", MaxResponse: 1 << 20,
	})
	if err != nil {
		return nil
	}
	defer conn.Close()
	req := link.NewAPIVersionsRequest()
	protocol.QueryOwnRequests(&req.UnknownTags)
	resp, err := conn.Do(ctx, req)
	if err != nil {
		return nil
	}
	return resp.(*kmsg.ApiVersionsResponse)
}

// isUnsupportedController recognizes a controller of kvorum 0.9.0 or earlier. Only Apache Kafka's controllers serve Vote, and kvorum's serve
// ConfirmMetadata from 0.10.0 on.
func isUnsupportedController(versions *kmsg.ApiVersionsResponse) bool {
	serves := func(key kmsg.Key) bool {
		return slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key.Int16() })
	}
	return serves(kmsg.BrokerRegistration) && !serves(kmsg.Vote) && !protocol.ServesOwnRequest(&versions.UnknownTags, protocol.KeyConfirmMetadata)
}
