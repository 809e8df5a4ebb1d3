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
	"kvorum/protocol/link"
	"kvorum/quorum/raft"
)

// otherQuorumTime bounds the question below. Who is not there refuses at once, as a rule.
const otherQuorumTime = 2 * time.Second

// refuseSecondQuorum is an error where the only controller of a new quorum is started for the first time, and
// a controller that its configuration names is active in a quorum of the same cluster. Controllers of
// larger quorums find out by themselves (design/0001): a lone one asks nobody, and brokers would follow now one
// quorum and now the other.
func (n *running) refuseSecondQuorum(ctx context.Context, identity *nodedir.Identity) error {
	if len(identity.Voters) != 1 || identity.EpochBase > 0 { // or it goes on with the log of earlier controllers
		return nil
	}
	if settled, err := raft.Settled(filepath.Join(n.cfg.MetadataLogDir, nodedir.MetadataDir)); settled || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, otherQuorumTime)
	defer cancel()
	own := n.cfg.Listeners[0]
	var asking sync.WaitGroup
	found := make([]*kmsg.DescribeClusterResponse, len(n.cfg.BootstrapServers))
	for i, e := range n.cfg.BootstrapServers {
		if e != own.Advertised && e != own.Bind {
			asking.Go(func() { found[i] = n.describeController(ctx, n.cfg.ControllerListener.At(e)) })
		}
	}
	asking.Wait()
	for i, other := range found {
		if other != nil && other.ErrorCode == 0 && other.ClusterID == n.meta.ClusterID && other.ControllerID >= 0 {
			return fmt.Errorf("cluster %s has a quorum already (%s reports active controller %d), but this controller is formatted to start "+
				"another one: empty its log directories, list all controllers in kvorum.raft.voters, and then %s",
				n.meta.ClusterID, n.cfg.BootstrapServers[i], other.ControllerID, joinAdvice(n.meta))
		}
	}
	return nil
}

// joinAdvice says how a node with empty directories becomes a voter of the running quorum.
func joinAdvice(meta *nodedir.MetaProperties) string {
	return fmt.Sprintf("run `kvorum storage replace-controller -c server.properties` if controller %d is a voter whose disk was lost; "+
		"to add a new controller, format it with --no-initial-controllers, start it, and run `kvorum quorum add %[1]d`", meta.NodeID)
}

// describeController asks a controller for its cluster, nil where nobody answers.
func (n *running) describeController(ctx context.Context, at kafka.Endpoint) *kmsg.DescribeClusterResponse {
	conn, err := link.Open(ctx, at, link.Options{
		Dial: n.dialer.Dial, ClientID: fmt.Sprintf("kvorum-start-%d", n.cfg.ID), Peer: "controller", MaxAnswer: 1 << 20, Negotiate: true,
	})
	if err != nil {
		return nil
	}
	defer conn.Close()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 2
	answer, err := conn.Do(ctx, req)
	if err != nil {
		return nil
	}
	return answer.(*kmsg.DescribeClusterResponse)
}
