package node_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/owntag"
)

// fetchBeyondTheEnd returns a Fetch for an offset that a new quorum has not written.
func fetchBeyondTheEnd(cluster string, replica int32, fromNode bool) *kmsg.FetchRequest {
	req := core.NewFetch(cluster)
	req.Version, req.ReplicaState.ID = 17, replica
	req.Topics[0].Partitions[0].FetchOffset = 1 << 40
	if fromNode {
		req.UnknownTags.Set(owntag.RegularFetch, nil)
	}
	return req
}

// The controller reports the first evidence, so its error shows that it has ignored the fetches of a tool and of another cluster's broker.
func TestNewQuorumStopsOnlyForABrokerOfItsCluster(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	cfg := combined(t)
	at, stop := runNode(t, cfg)
	exchange(ctx, t, at.Controller, fetchBeyondTheEnd(at.ClusterID, 11, false))
	exchange(ctx, t, at.Controller, fetchBeyondTheEnd(kafka.UUID{9}.String(), 12, true))
	exchange(ctx, t, at.Controller, fetchBeyondTheEnd(at.ClusterID, 13, true))
	for clock.Sleep(ctx, 10*time.Millisecond) {
		if _, err := os.Stat(filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir, "kvorum-second-cluster")); err == nil {
			break
		}
	}
	if err := stop(); err == nil || !strings.Contains(err.Error(), "the cluster already exists: node 13 ") {
		t.Errorf("got %v, want the evidence of node 13", err)
	}
}
