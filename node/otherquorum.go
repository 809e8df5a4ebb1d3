package node

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft"
	"kvorum/security/link"
)

// otherQuorumTimeout limits the probe in rejectSecondQuorum. A controller that is down usually refuses the connection immediately.
const otherQuorumTimeout = 2 * time.Second

// rejectSecondQuorum prevents two quorums in one cluster. When the only controller of a new quorum starts for the first time, it returns an error if
// a bootstrap server reports an active controller for the same cluster. Larger quorums detect this themselves (design/0001). A single controller
// contacts no peers, so without this check brokers would alternate between the two quorums.
func (n *running) rejectSecondQuorum(ctx context.Context, identity *nodedir.Identity) error {
	if len(identity.Voters) != 1 || identity.EpochBase > 0 { // a nonzero EpochBase continues the log of earlier controllers
		return nil
	}
	if settled, err := raft.Settled(filepath.Join(n.cfg.MetadataLogDir, nodedir.MetadataDir)); settled || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, otherQuorumTimeout)
	defer cancel()
	own := n.cfg.Listeners[0]
	var wg sync.WaitGroup
	found := make([]*kmsg.DescribeClusterResponse, len(n.cfg.BootstrapServers))
	for i, e := range n.cfg.BootstrapServers {
		if e != own.Advertised && e != own.Bind {
			wg.Go(func() { found[i] = n.describeController(ctx, n.cfg.ControllerListener.At(e)) })
		}
	}
	wg.Wait()
	for i, other := range found {
		if other != nil && other.ErrorCode == 0 && other.ClusterID == n.meta.ClusterID && other.ControllerID >= 0 {
			return fmt.Errorf("cluster %s already has a quorum (%s reports active controller %d), but this controller is formatted to start another one: empty its "+
				"log directories, list all controllers in kvorum.raft.voters, and then %s",
				n.meta.ClusterID, n.cfg.BootstrapServers[i], other.ControllerID, joinAdvice(n.meta))
		}
	}
	return nil
}

// joinAdvice explains how a node with empty directories becomes a voter of the running quorum.
func joinAdvice(meta *nodedir.MetaProperties) string {
	return fmt.Sprintf("run `kvorum storage replace-controller -c server.properties` if controller %d is a voter whose disk was lost; "+
		"to add a new controller, format it with --no-initial-controllers, start it, and run `kvorum quorum add %[1]d`", meta.NodeID)
}

// describeController sends DescribeCluster to a controller. It returns nil if there is no response.
func (n *running) describeController(ctx context.Context, at kafka.Endpoint) *kmsg.DescribeClusterResponse {
	conn, err := link.Open(ctx, at, link.Options{
		Dial: n.dialer.Dial, ClientID: fmt.Sprintf("kvorum-start-%d", n.cfg.ID), Peer: "controller", MaxResponse: 1 << 20, Negotiate: true,
	})
	if err != nil {
		return nil
	}
	defer conn.Close()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 2
	resp, err := conn.Do(ctx, req)
	if err != nil {
		return nil
	}
	return resp.(*kmsg.DescribeClusterResponse)
}
