package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/catalog"
	"kvorum/broker/remote/restore/plan"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
)

// ErrBrokers means that the operator must specify the IDs of the new cluster's brokers.
var ErrBrokers = errors.New("the IDs of the new brokers are needed")

// ErrCatalogLimit means that the plan is complete, but that the broker could not load its segments.
var ErrCatalogLimit = errors.New("the broker's limit for the catalog of remote segments is too low")

// Node restores one node of a new cluster. The node must be formatted, and must never have run.
type Node struct {
	Source *Source
	Config *config.Node
	// Prefix is the new cluster's prefix in the source's bucket.
	Prefix string
	// Brokers lists the IDs of all brokers of the new cluster. If it is empty, they have the IDs of the source's brokers.
	Brokers []kafka.BrokerID
	// WriteMetadata creates the metadata log of an initial controller. It is passed in because it belongs to a higher layer.
	WriteMetadata func(metadataLogDir string, im *image.Image, voters []nodedir.Voter) error
}

// Result is the outcome of a restore on one node.
type Result struct {
	Plan *plan.Plan
	// AlreadyRestored is true if an earlier run completed the restore, so that nothing was changed.
	AlreadyRestored bool
	// AffectedProducers covers the replicas that this run has written.
	AffectedProducers []AffectedProducer
}

// BelongsToSource reports whether the configuration belongs to a broker of the source cluster. A newly formatted node that has the source's prefix is
// a misconfigured new node instead.
func (n *Node) BelongsToSource() bool {
	if n.Config.Broker == nil || n.Prefix != n.Source.Prefix {
		return false
	}
	d, err := inspect(n.Config)
	return err != nil || d.done
}

// Plan returns what Run would do, after the same checks. It writes nothing.
func (n *Node) Plan(ctx context.Context) (Result, error) {
	d, err := inspect(n.Config)
	if err != nil {
		return Result{}, err
	}
	if err := n.checkPrefix(ctx, d); err != nil {
		return Result{}, err
	}
	p, err := n.plan(ctx, d, nil)
	if err == nil && !d.done {
		_, err = n.image(ctx, d, p)
		err = errors.Join(err, n.checkCatalog(p))
	}
	return Result{Plan: p, AlreadyRestored: d.done}, err
}

// Run restores the node. The first node stores the plan under the new prefix, and the other nodes use it. After an interruption, the node does not start
// until Run has been repeated.
func (n *Node) Run(ctx context.Context) (Result, error) {
	d, err := inspect(n.Config)
	if err != nil {
		return Result{}, err
	}
	if d.done {
		return n.Plan(ctx)
	}
	held, err := lock(n.Config)
	if err != nil {
		return Result{}, err
	}
	defer func() { _ = held.Close() }() // The lock file remains.
	if d, err = inspect(n.Config); err != nil || d.done {
		return Result{}, errors.Join(errors.New("another process changed the directories"), err)
	}
	if err := n.checkPrefix(ctx, d); err != nil {
		return Result{}, err
	}
	if d.Plan == "" {
		// Planning can take hours or fail, and a node that started then would form an empty cluster.
		if err := d.mark(progress{}); err != nil {
			return Result{}, err
		}
		// An earlier run may have voted and stopped before it wrote anything.
		if err := errors.Join(withdraw(ctx, n.target(d), format.PlanVoteDir, n.Config.ID), withdraw(ctx, n.target(d), metadataVotes, n.Config.ID)); err != nil {
			return Result{}, err
		}
	}
	p, err := n.plan(ctx, d, new(n.target(d)))
	if err != nil {
		return Result{}, err
	}
	result := Result{Plan: p}
	err = n.write(ctx, d, &result)
	return result, err
}

func (n *Node) target(d *directories) backup.Objects {
	return n.Source.objects(plan.Cluster{ID: d.clusterID, Prefix: n.Prefix})
}

// plan returns the plan that the node or another node has begun with, or a new plan. It stores the segment lists of a new plan in lists, unless
// that is nil.
func (n *Node) plan(ctx context.Context, d *directories, lists *backup.Objects) (p *plan.Plan, err error) {
	if d.Plan != "" {
		p, err = loadPlan(ctx, n.target(d), d.Plan)
	} else {
		p, err = storedPlan(ctx, n.target(d))
	}
	if err != nil {
		return nil, fmt.Errorf("read the plan with which the restore of cluster %s began: %w", d.clusterID, err)
	}
	target := plan.Target{Cluster: plan.Cluster{ID: d.clusterID, Prefix: n.Prefix}, Brokers: slices.Sorted(slices.Values(n.Brokers))}
	if p != nil {
		return p, n.checkPlan(ctx, d, p, target)
	}
	v, err := n.Source.readBackup(ctx)
	if err != nil {
		return nil, err
	}
	// Reading the segments can take hours and writes to the bucket, so the settings are first checked against a plan without segments.
	if p, err = v.build(target); err != nil {
		return nil, err
	}
	if err := cmp.Or(n.checkDefaultBrokers(d, p), n.checkPlan(ctx, d, p, target)); err != nil {
		return nil, err
	}
	if _, err := n.image(ctx, d, p); err != nil {
		return nil, err
	}
	return v.complete(ctx, target, lists)
}

// checkPlan verifies that a plan agrees with the node's settings.
func (n *Node) checkPlan(ctx context.Context, d *directories, p *plan.Plan, target plan.Target) error {
	switch {
	case p.Source.ID == d.clusterID:
		return fmt.Errorf("the node has the source's cluster ID %s: format the new cluster with a new ID", d.clusterID)
	case p.Target.Cluster != target.Cluster || p.Source.Prefix != n.Source.Prefix || n.Source.ClusterID != "" && p.Source.ID != n.Source.ClusterID ||
		len(n.Brokers) > 0 && !slices.Equal(target.Brokers, p.Target.Brokers):
		return fmt.Errorf("the restore of cluster %s began from cluster %s with the prefix %q, for brokers %v: use the same settings on every node, or "+
			"format all nodes with a new cluster ID", d.clusterID, p.Source.ID, p.Source.Prefix, p.Target.Brokers)
	case n.Config.Broker != nil && !slices.Contains(p.Target.Brokers, kafka.BrokerID(n.Config.ID)):
		return fmt.Errorf("%w: node %d is not one of the brokers %v", ErrBrokers, n.Config.ID, p.Target.Brokers)
	case p.Decryptable && !d.done:
		if has, err := n.Source.hasKeyForSecrets(ctx, p.Source, p.Metadata); !has {
			return err
		}
		return fmt.Errorf("the restore of cluster %s began without the private key, so its plan omits the secrets: continue without the key, or format all "+
			"nodes with a new cluster ID and provide the key on the first node", d.clusterID)
	}
	return nil
}

// checkCatalog verifies that a broker can load the restored segments, and can add segments of its own.
func (n *Node) checkCatalog(p *plan.Plan) error {
	if needed := p.CatalogBytes(); n.Config.Broker != nil && catalog.NearlyFull(needed, catalog.MaxBytesOf(n.Config)) {
		return fmt.Errorf("%w: the restored segments need %d bytes of memory, which is more than 90 %% of the limit: set %s=%d on "+
			"every new broker, and run the restore again", ErrCatalogLimit, needed, config.RemoteCatalogBytesKey, 2*needed)
	}
	return nil
}

// checkPrefix verifies that no other cluster uses the new prefix, and that the new cluster has not run without this controller.
func (n *Node) checkPrefix(ctx context.Context, d *directories) error {
	if n.Prefix == n.Source.Prefix {
		return fmt.Errorf("the new cluster has the source's prefix %q: configure a new prefix in the same bucket, so that the source's objects stay intact", n.Prefix)
	}
	// Only a source without a prefix leaves no choice.
	if strings.HasSuffix(n.Source.Prefix, "/") && strings.HasPrefix(n.Prefix, n.Source.Prefix) && d.Plan == "" {
		return fmt.Errorf("the new prefix %q is inside the source's prefix %q: configure a new prefix outside it, so that the source's prefix can be "+
			"write-protected and removed", n.Prefix, n.Source.Prefix)
	}
	clusters, err := backup.Clusters(ctx, n.Source.Store, n.Prefix)
	if i := slices.IndexFunc(clusters, func(id string) bool { return id != d.clusterID }); i >= 0 && !d.done {
		return fmt.Errorf("cluster %s has already written to the prefix %q: configure an unused prefix", clusters[i], n.Prefix)
	}
	// A controller that starts again from the restored metadata has forgotten its votes and everything since the restore.
	if len(clusters) > 0 && n.Config.Controller && !d.done {
		return fmt.Errorf("cluster %s has already run: empty this node's log directories and replace this controller as described in "+
			"docs/operate/repair.md, or restore all nodes with a new cluster ID and a new prefix", d.clusterID)
	}
	return err
}

// checkDefaultBrokers rejects the source's broker IDs if the new cluster evidently has other nodes. Their replicas would never come online.
func (n *Node) checkDefaultBrokers(d *directories, p *plan.Plan) error {
	if len(n.Brokers) > 0 || n.Config.Broker == nil || d.Identity == nil || d.Identity.Joins {
		return nil
	}
	var voters []kafka.BrokerID
	for _, v := range d.Identity.Voters {
		voters = append(voters, kafka.BrokerID(v.ID))
	}
	if slices.Sort(voters); !slices.Equal(voters, p.Target.Brokers) {
		return fmt.Errorf("%w: the source had brokers %v, but the new controllers are %v", ErrBrokers, p.Target.Brokers, voters)
	}
	return nil
}

// image returns the new cluster's metadata. It includes the secrets only on an initial controller, so that other nodes do not need the key.
func (n *Node) image(ctx context.Context, d *directories, p *plan.Plan) (*image.Image, error) {
	objects, m := n.Source.objects(p.Source), new(format.Metadata)
	if err := objects.GetDocument(ctx, p.Metadata, m); err != nil {
		return nil, err
	}
	if d.Identity == nil || d.Identity.Joins {
		return p.Image(m, nil, nil)
	}
	bootstrap, err := d.Identity.BootstrapRecords()
	if err != nil {
		return nil, err
	}
	var users []*record.UserScramCredentialRecord
	for _, message := range bootstrap {
		if u, ok := message.Record.(*record.UserScramCredentialRecord); ok {
			users = append(users, u)
		}
	}
	var decrypted format.Records
	if p.WithSecrets {
		if decrypted, err = secrets(objects, m); err != nil {
			return nil, fmt.Errorf("the plan restores the secrets, so every controller needs their private key: %w", err)
		}
	}
	return p.Image(m, decrypted, users)
}

// write carries out the plan in result, and completes the result.
func (n *Node) write(ctx context.Context, d *directories, result *Result) error {
	p := result.Plan
	im, err := n.image(ctx, d, p)
	if err != nil {
		return err
	}
	digest := d.Plan
	if digest == "" {
		if digest, err = storePlan(ctx, n.target(d), n.Config.ID, p); err != nil {
			return err
		}
	}
	initial := d.Identity != nil && !d.Identity.Joins
	if initial {
		if err := n.agreeOnMetadata(ctx, d, im); err != nil {
			return err
		}
	}
	if err := d.begin(digest); err != nil {
		return err
	}
	if err := n.checkCatalog(p); err != nil { // The next run continues with the stored plan, and does not read the segments again.
		return err
	}
	switch {
	case initial:
		err = n.WriteMetadata(n.Config.MetadataLogDir, im, d.Identity.Voters)
	case d.Identity != nil:
		err = nodedir.WriteIdentity(d.path(nodedir.MetadataDir), d.Identity)
	}
	if err == nil && n.Config.Broker != nil {
		w := &logWriter{
			source: n.Source, objects: n.Source.objects(p.Source), lists: n.target(d), plan: p, image: im, static: config.Layers{Static: n.Config.Static},
		}
		err = w.write(ctx, kafka.BrokerID(n.Config.ID), n.Config.LogDirs)
		result.AffectedProducers = w.affectedProducers()
	}
	if err != nil {
		return err
	}
	return d.finish()
}

// agreeOnMetadata verifies that all controllers start with the same metadata. Their logs begin with a snapshot, whose content Raft does not compare.
func (n *Node) agreeOnMetadata(ctx context.Context, d *directories, im *image.Image) error {
	encoded, err := json.Marshal(d.Identity.Voters)
	if err != nil {
		return err
	}
	for m := range im.Records(0) {
		if encoded, err = m.Append(encoded); err != nil {
			return err
		}
	}
	if d.Plan != "" { // This node has acted on its vote, so it must not withdraw it.
		agreed, err := voted(ctx, n.target(d), metadataVotes)
		if err == nil && agreed != digestOf(encoded) {
			return fmt.Errorf("the metadata is not what the controllers agreed on when the restore began: finish the restore with the kvorum release that "+
				"began it, or format all nodes with a new cluster ID: %w", errDisagreement)
		}
		return err
	}
	err = vote(ctx, n.target(d), metadataVotes, n.Config.ID, digestOf(encoded))
	if errors.Is(err, errDisagreement) {
		return fmt.Errorf("another controller was formatted with other initial controllers or other SCRAM credentials, including their salts, or was restored "+
			"by another kvorum release: use that release here too, or format all controllers with identical settings and a new cluster ID: %w", err)
	}
	return err
}
