package restore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/restore/plan"
	"kvorum/internal/kafka"
)

// metadataVotes is the directory below the new cluster's root that records which metadata each controller starts with.
const metadataVotes = "restore/controllers/"

// errDisagreement means that another node has voted for another digest.
var errDisagreement = errors.New("the nodes disagree")

func digestOf(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:16])
}

// voted returns the digest that all votes in a directory name, or "" if there are no votes. A vote is an empty object named NODE-DIGEST.
func voted(ctx context.Context, objects backup.Objects, dir string) (digest string, err error) {
	votes, err := objects.List(ctx, dir)
	for _, vote := range votes {
		_, named, _ := strings.Cut(strings.TrimPrefix(vote.Key, dir), "-")
		if digest != "" && named != digest {
			return "", fmt.Errorf("%w in %s%s", errDisagreement, objects.Root, dir)
		}
		digest = named
	}
	return digest, err
}

// vote records that a node uses a digest, and succeeds only if no node uses another one. A bucket has no compare-and-set, so each node first writes its
// own object and then lists the others. Of two nodes that vote differently, at least one therefore sees the other's vote, and withdraws its own.
func vote(ctx context.Context, objects backup.Objects, dir string, node kafka.NodeID, digest string) error {
	if err := objects.Put(ctx, fmt.Sprintf("%s%d-%s", dir, node, digest), nil, 0); err != nil {
		return err
	}
	_, err := voted(ctx, objects, dir)
	if errors.Is(err, errDisagreement) {
		return errors.Join(err, withdraw(ctx, objects, dir, node))
	}
	return err
}

// withdraw deletes a node's votes. The node must not have acted on them.
func withdraw(ctx context.Context, objects backup.Objects, dir string, node kafka.NodeID) error {
	votes, err := objects.List(ctx, fmt.Sprintf("%s%d-", dir, node))
	for _, vote := range votes {
		err = errors.Join(err, objects.Delete(ctx, vote.Key))
	}
	return err
}

// storedPlan returns the plan from which a cluster is or was restored, or nil if there is none.
func storedPlan(ctx context.Context, objects backup.Objects) (*plan.Plan, error) {
	digest, err := voted(ctx, objects, format.PlanVoteDir)
	if err != nil || digest == "" {
		return nil, err
	}
	return loadPlan(ctx, objects, digest)
}

func loadPlan(ctx context.Context, objects backup.Objects, digest string) (*plan.Plan, error) {
	p := new(plan.Plan)
	if err := objects.GetDocument(ctx, format.PlanDir+digest, p); err != nil {
		return nil, err
	}
	return p, nil
}

// storePlan stores a plan and votes for it. It returns the plan's digest.
func storePlan(ctx context.Context, objects backup.Objects, node kafka.NodeID, p *plan.Plan) (string, error) {
	text, err := json.Marshal(p)
	if err != nil {
		return "", err
	}
	digest := digestOf(text)
	if err := objects.Put(ctx, format.PlanDir+digest, text, p.Limit()); err != nil {
		return "", err
	}
	err = vote(ctx, objects, format.PlanVoteDir, node, digest)
	if errors.Is(err, errDisagreement) {
		err = fmt.Errorf("another node started the restore at the same time with a different plan: run the restore again, on one node at a time: %w", err)
	}
	return digest, err
}
