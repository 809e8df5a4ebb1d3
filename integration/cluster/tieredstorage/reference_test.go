//go:build processes

package tieredstorage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/remote/object"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
)

// TestLastCopyOnTheReferenceCluster checks on the README's secured cluster that no replica deletes the last copy of a record.
func TestLastCopyOnTheReferenceCluster(t *testing.T) {
	t.Parallel()
	ctx, store := t.Context(), tiering.NewDirectory(t)
	d := cluster.FormatReference(ctx, t, cluster.Binary(t), nil)
	for _, n := range d.Nodes {
		n.AddProperties(t, store.Properties(tiering.Prompt, tiering.CatalogOn(len(d.Nodes))))
	}
	d.Start(ctx)
	connect := func(t *testing.T) *tiering.Client {
		t.Parallel()
		return tiering.Connect(t, d.Bootstrap(), d.Security...)
	}
	t.Run("MissingObjectIsUploadedAgain", func(t *testing.T) { missingObjectIsUploadedAgain(t, connect(t), d, store) })
	t.Run("ShortReplicaIsElectedWhileDisabling", func(t *testing.T) { shortReplicaIsElectedWhileDisabling(connect(t), d, store) })
}

// createUploaded returns a topic without local retention whose three sealed segments are in the bucket.
func createUploaded(c *tiering.Client, name string, replicas ...int32) *tiering.Topic {
	topic := c.CreateTopic(name, map[string]string{"local.retention.bytes": "-2"}, replicas...)
	topic.Produce(3 * segment)
	topic.AwaitOffset(tiering.EarliestPending, "reach the active segment", func(next int64) bool { return len(topic.From(next)) < segment })
	return topic
}

func missingObjectIsUploadedAgain(t *testing.T, c *tiering.Client, d *cluster.Deployment, store *tiering.Store) {
	topic := createUploaded(c, "damaged", 1, 2, 3)
	lost := c.AwaitSegments(store, topic.Topic, nil)[1]
	if err := os.Remove(filepath.Join(store.Root, lost.Key(object.LogObject))); err != nil {
		t.Fatal(err)
	}
	c.SetConfigs(topic.Topic, map[string]string{"local.retention.bytes": "1"})
	c.Eventually("all replicas to delete their sealed segments", func(context.Context) error {
		for _, n := range d.Nodes {
			if files, _ := filepath.Glob(filepath.Join(n.DataDir(), topic.String(), "*.log")); len(files) != 1 {
				return fmt.Errorf("%s has %v", n, files)
			}
		}
		return nil
	})
	topic.Verify(0)
	c.AwaitSegments(store, topic.Topic, func(all []tiering.Segment) error {
		if slices.ContainsFunc(all, func(s tiering.Segment) bool { return s.ID == lost.ID }) {
			return fmt.Errorf("the catalog still lists segment %s", lost.ID)
		}
		return nil
	})
}

// shortReplicaIsElectedWhileDisabling elects a replica that started after the remote segments (KIP-1023), before it has copied the leader's log.
func shortReplicaIsElectedWhileDisabling(c *tiering.Client, d *cluster.Deployment, store *tiering.Store) {
	const repairRate = "replica.alter.log.dirs.io.max.bytes.per.second"
	c.SetBrokerConfigs(map[string]string{"follower.fetch.last.tiered.offset.enable": "true", repairRate: "0"})
	topic := createUploaded(c, "short", 1)
	topic.Reassign(1, 2)
	c.SetConfigs(topic.Topic, map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
	topic.Reassign(2, 1)
	topic.AwaitOffset(tiering.EarliestLocal, "show a short leader", func(start int64) bool { return start > 0 })
	c.Eventually("the leader to name the longer replica", func(context.Context) error {
		if log, err := os.ReadFile(filepath.Join(d.Nodes[1].Dir, "server.log")); !strings.Contains(string(log), "broker 1 has them") {
			return errors.Join(errors.New("its log does not"), err)
		}
		return nil
	})
	c.AwaitSegments(store, topic.Topic, func(all []tiering.Segment) error {
		if len(all) == 0 || all[0].Start != 0 {
			return fmt.Errorf("the catalog has %v", all)
		}
		return nil
	})

	topic.Reassign(1, 2)
	c.SetBrokerConfigs(map[string]string{repairRate: "1000000000"})
	c.AwaitSegments(store, topic.Topic, tiering.None)
	topic.Reassign(2)
	topic.Verify(0)
}
