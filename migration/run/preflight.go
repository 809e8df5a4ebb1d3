package run

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration"
	"kvorum/migration/topicid"
	"kvorum/migration/zkbroker"
	"kvorum/migration/znode"
)

// maxConcurrentChecks limits the number of brokers that are checked at the same time.
const maxConcurrentChecks = 16

// checkIDs checks the node IDs and the topic IDs before the first claim. A migration starts automatically, so it cannot rely on the operator's preflight.
//
// After a claim, the controller that made it has completed the check. Repeating it could block forever, because a broker that restarts without a
// controller knows no topics.
func (t *term) checkIDs(ctx context.Context, im *image.Image, s *znode.Snapshot) error {
	if s.Claimed() {
		return nil
	}
	for _, p := range s.Problems {
		if errors.Is(p, znode.ErrUnassigned) {
			return fmt.Errorf("%w, and the brokers would set its logs aside; run kvorum migrate preflight for the repair", p)
		}
	}
	brokers := s.BrokerIDs()
	for _, id := range brokers {
		if im.Controller(kafka.NodeID(id)) != nil {
			return fmt.Errorf("controller %d has the same ID as a broker: format the controllers with unused IDs", id)
		}
		if im.Broker(id) == nil {
			return fmt.Errorf("broker %d has not registered with the controllers", id)
		}
	}
	unconfirmed := make([][]migration.UnconfirmedReplica, len(brokers))
	var group errgroup.Group
	group.SetLimit(maxConcurrentChecks)
	for i, id := range brokers {
		group.Go(func() (err error) {
			unconfirmed[i], err = zkbroker.CheckTopicIDs(ctx, t.runner.senderConfig(0), im.Broker(id), s)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	left, err := topicid.WithoutDeleted(ctx, t.client, slices.Concat(unconfirmed...))
	if err != nil {
		return err
	}
	facts := migration.ReplicaFacts{Unconfirmed: left}
	if findings := facts.Findings(); len(findings) > 0 {
		return fmt.Errorf("%s; if this persists, run kvorum migrate preflight for the repair", findings[0].Text)
	}
	return nil
}

// checkNoRestart returns an error if a broker has registered between two images.
func checkNoRestart(before, now *image.Image) error {
	for b := range now.Brokers() {
		if was := before.Broker(b.ID); was == nil || was.Epoch != b.Epoch {
			return fmt.Errorf("broker %d restarted while ZooKeeper was being read, so the copy starts again", b.ID)
		}
	}
	return nil
}

// checkRegistrations returns an error if a broker's registration in ZooKeeper has changed since the copy read it. The quorum fences no broker during the
// copy, and a restarted broker accepts the control requests for its previous process until it has registered with the quorum.
func (t *term) checkRegistrations(ctx context.Context) error {
	if t.read == nil {
		return errors.New("the ZooKeeper session ended during the copy, so the copy starts again")
	}
	if err := t.client.Sync(ctx); err != nil {
		return err
	}
	for _, id := range t.read.Children(znode.BrokerIDsPath) {
		path := znode.BrokerIDsPath + "/" + id
		now, _, err := t.client.Get(ctx, path)
		if err != nil {
			return err
		}
		if was, _ := t.read.Get(path); now.CreatedZxid != was.CreatedZxid {
			return fmt.Errorf("broker %s stopped or restarted during the copy, so the copy starts again", id)
		}
	}
	return nil
}
