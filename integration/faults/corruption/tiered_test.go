//go:build processes

package corruption

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testtier"
)

// latestTiered is the ListOffsets timestamp of KIP-1005.
const latestTiered = -5

func TestEveryTieredPartitionFile(t *testing.T) {
	testtier.Soak(t)
	t.Parallel()
	damageTopics(t, tiered)
}

func TestEveryTieredBrokerFile(t *testing.T) {
	testtier.Soak(t)
	t.Parallel()
	damageEach(t, tieringKinds, follower)
}

// tieredStorage returns the configs for a new bucket. One catalog file describes all of its segments.
func tieredStorage(t *testing.T) map[string]string {
	return tiering.NewDirectory(t).Properties(tiering.Prompt, tiering.CatalogOn(3),
		map[string]string{"rlmm.config.remote.log.metadata.topic.num.partitions": "1"})
}

// tier writes the first segment of a topic, and waits until only the bucket has it. An aborted transaction continues in the local log.
// Later segments stay local.
func (to *topic) tier() {
	to.f.t.Helper()
	to.f.setConfig(to.name, "remote.storage.enable", "true")
	to.f.setConfig(to.name, "local.retention.bytes", "1")
	to.writeMixed(false)
	to.writeMixed(true)
	for _, p := range to.partitions {
		for _, n := range to.f.Nodes {
			to.f.WaitUntil(fmt.Sprintf("%s deletes the first segment of %s", n, p), func() bool {
				_, err := fmt.Sscanf(filepath.Base(kind{pattern: "*.log", pick: first}.find(p.dir(n))), "%d.log", &p.localStart)
				return err == nil && p.localStart > 0
			})
		}
	}
	to.f.setConfig(to.name, "local.retention.bytes", "-2")
}

// upload adds a segment to the catalog.
func (x *nodeTest) upload() {
	to := x.topics[0]
	p := to.partitions[0]
	end := p.end(readUncommitted)
	to.writeMixed(true)
	x.Eventually("an upload", func(ctx context.Context) error {
		return p.on(p.replicas[0]).checkOffset(ctx, latestTiered, end, p.end(readUncommitted))
	})
}

func (x *nodeTest) deleteTiered() {
	x.advance()
	to := x.createTopic(fmt.Sprint("deleted-", x.step), []int32{1, 2, 3})
	to.tier()
	x.Must(x.ctx, "kvorum topic delete --yes "+to.name)
	x.deleted = append(x.deleted, to)
}

// restoreDeleted checks that the deleted topics still have all their records.
func (x *nodeTest) restoreDeleted() error {
	topics := x.deleted
	x.deleted = nil
	for _, to := range topics {
		if err := x.succeeds("kvorum topic restore " + to.name); err != nil {
			return err
		}
	}
	return x.verifyEverywhere(topics...)
}
