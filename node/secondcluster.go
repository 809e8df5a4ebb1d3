package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/listener"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/owntag"
)

// Controllers that have all lost their volumes cannot tell that from a first start, and form a quorum. They find out when a broker fetches an offset that
// the new quorum has never written (docs/internals/design/0001-raft-identity.md).

// newQuorumPeriod is how long a new quorum stops for such a broker. Later, the new cluster may be in use, and the broker may be the one that is misplaced.
const newQuorumPeriod = 10 * time.Minute

// secondClusterPath is the file that keeps the controller from starting again. It contains the evidence as text.
func secondClusterPath(cfg *config.Node) string {
	return filepath.Join(metadataDir(cfg), "kvorum-second-cluster")
}

// checkNotSecondCluster fails if an earlier run has found that this controller belongs to a second cluster.
func checkNotSecondCluster(cfg *config.Node) error {
	evidence, err := vfs.ReadStart(vfs.Default, secondClusterPath(cfg), maxCause)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return secondClusterError(cfg, string(evidence))
}

func secondClusterError(cfg *config.Node, evidence string) error {
	return fmt.Errorf("controller %d was formatted for a new cluster, but the cluster already exists: %s; keep the brokers running, and start the controllers on "+
		"their previous disks or use `kvorum quorum recover` (docs/operate/repair.md, \"Recover the quorum from separate brokers\"); to use the new, empty "+
		"cluster instead, delete %s", cfg.ID, evidence, secondClusterPath(cfg))
}

// secondClusterGuard returns the interceptor that examines the brokers' fetches, or nil unless this start has created an empty cluster.
func (c *controllerRole) secondClusterGuard() listener.Interceptor {
	if !c.log.FormedEmpty() {
		return nil
	}
	end := time.Now().Add(aging.Scale(newQuorumPeriod))
	return func(ctx context.Context, r *listener.Request, next listener.Handler) (listener.Response, error) {
		response, err := next(ctx, r)
		if req, ok := r.Body.(*kmsg.FetchRequest); ok && err == nil && time.Now().Before(end) {
			if resp, ok := response.Message().(*kmsg.FetchResponse); ok && resp.ErrorCode == 0 { // The request is valid and authorized.
				c.examineFetch(ctx, req)
			}
		}
		return response, err
	}
}

// examineFetch considers only kvorum nodes, because they store only committed records, whereas a tool may fetch any offset.
func (c *controllerRole) examineFetch(ctx context.Context, req *kmsg.FetchRequest) {
	fromNode := false
	req.UnknownTags.Each(func(tag uint32, _ []byte) { fromNode = fromNode || tag == owntag.RegularFetch })
	if !fromNode || len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
		return
	}
	if offset := kafka.Offset(req.Topics[0].Partitions[0].FetchOffset); c.log.NeverCommitted(ctx, offset) {
		offer(c.secondCluster, fmt.Errorf("node %d has its metadata up to offset %d", max(req.ReplicaID, req.ReplicaState.ID), offset))
	}
}

// awaitSecondCluster records the guard's evidence and returns the error that stops the node. It returns nil when ctx ends.
func (c *controllerRole) awaitSecondCluster(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case evidence := <-c.secondCluster:
		return errors.Join(secondClusterError(c.cfg, evidence.Error()), nodedir.WriteFile(secondClusterPath(c.cfg), []byte(evidence.Error())))
	}
}
