package reconcile

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"kvorum/admin/connection"
	"kvorum/admin/declared"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/admin/security"
	"kvorum/admin/topics"
)

// Applier applies a plan from Plan. Call Check, then Apply.
type Applier struct {
	Cluster connection.Cluster
	Plan    *declared.Plan
	// Password returns the password for a user that the plan creates or changes.
	Password Passwords
	// Done is called with the outcome of each change.
	Done func(action declared.Action, name string, err error)

	passwords map[string]string // by user
}

// checkConcurrency is the maximum number of concurrent requests during Check.
const checkConcurrency = 8

// Check validates the changes that the cluster can validate without applying them, and reads the passwords. The error is [failure.Failures], keyed by the
// name of the topic, quota, user or guardrail.
func (d *Applier) Check(ctx context.Context) error {
	failed, errs := failure.Failures{}, make([]error, len(d.Plan.Topics))
	group := errgroup.Group{}
	group.SetLimit(checkConcurrency)
	for i, change := range d.Plan.Topics {
		group.Go(func() error {
			errs[i] = applyTopicChange(ctx, conn.Of(d.Cluster), change, true)
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	for i, err := range errs {
		if err != nil {
			failed[d.Plan.Topics[i].Name] = err
		}
	}
	d.checkGuardrails(ctx, failed)
	for _, q := range d.Plan.Quotas {
		if err := d.quota(ctx, q, true); err != nil {
			failed["quota of "+security.QuotaEntity(q.QuotaEntity).String()] = err
		}
	}
	d.passwords = map[string]string{}
	for _, u := range d.Plan.Users {
		if u.Action == declared.Delete || d.Password == nil {
			continue
		}
		password, err := d.Password(u)
		if err != nil {
			failed["user "+u.Name] = err
		}
		d.passwords[u.Name] = password
	}
	return failed.Err()
}

// Apply makes all changes of a checked plan except reassignments. It creates ACLs before topics, so that a new topic is never unprotected, and it
// deletes last. A failed change does not stop the others; planning again from the same files finds the remaining changes.
func (d *Applier) Apply(ctx context.Context) error {
	d.users(ctx, false)
	d.acls(ctx, false)
	for _, q := range d.Plan.Quotas {
		d.Done(q.Action, "quota of "+security.QuotaEntity(q.QuotaEntity).String(), d.quota(ctx, q, false))
	}
	d.guardrails(ctx, declared.Delete)
	d.guardrails(ctx, declared.Change)
	d.create(ctx)
	d.guardrails(ctx, declared.Create) // after the new topics, so that an export with existing violations can be applied to an empty cluster
	for _, change := range d.Plan.Topics {
		if change.Action == declared.Change {
			d.Done(change.Action, "topic "+change.Name, applyTopicChange(ctx, conn.Of(d.Cluster), change, false))
		}
	}
	for _, change := range d.Plan.Topics {
		if change.Action == declared.Delete {
			d.Done(change.Action, "topic "+change.Name, topics.Delete(ctx, d.Cluster, []string{change.Name}))
		}
	}
	d.users(ctx, true)
	d.acls(ctx, true)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return awaitPartitions(ctx, conn.Of(d.Cluster), d.Plan)
}

func (d *Applier) users(ctx context.Context, deletions bool) {
	for _, u := range d.Plan.Users {
		if (u.Action == declared.Delete) != deletions {
			continue
		}
		var err error
		if deletions {
			err = security.DeleteUser(ctx, d.Cluster, u.Name)
		} else {
			err = security.SetPassword(ctx, d.Cluster, u.Name, d.passwords[u.Name], u.Mechanisms, int32(u.Iterations))
		}
		d.Done(u.Action, "user "+u.Name, err)
	}
}

// aclsPerRequest limits the ACLs per request. Controllers reject a request that generates more than 10,000 records.
const aclsPerRequest = 5000

// acls creates the plan's new ACLs in bulk or, if deletions is set, deletes its obsolete ACLs.
func (d *Applier) acls(ctx context.Context, deletions bool) {
	var entries []security.ACL
	for _, a := range d.Plan.ACLs {
		if (a.Action == declared.Delete) == deletions {
			entries = append(entries, DeclaredACL(a.ACL))
		}
	}
	for some := range slices.Chunk(entries, aclsPerRequest) {
		action, err := declared.Create, error(nil)
		if deletions {
			action = declared.Delete
			_, err = security.DeleteACLs(ctx, d.Cluster, some)
		} else {
			err = security.CreateACLs(ctx, d.Cluster, some)
		}
		for _, a := range some {
			d.Done(action, a.String(), outcomeOf(err, a.String()))
		}
	}
}

// outcomeOf returns the error for one resource from the error of a bulk request.
func outcomeOf(err error, name string) error {
	var failed failure.Failures
	if errors.As(err, &failed) {
		return failed[name]
	}
	return err
}

func (d *Applier) quota(ctx context.Context, change declared.QuotaChange, dryRun bool) error {
	set, remove := map[string]float64{}, []string(nil)
	for _, l := range change.Limits {
		if l.To == nil {
			remove = append(remove, l.Key)
		} else {
			set[l.Key] = *l.To
		}
	}
	return security.AlterQuota(ctx, d.Cluster, security.QuotaEntity(change.QuotaEntity), set, remove, dryRun)
}

// topicsPerCreate and partitionsPerCreate limit a CreateTopics request. Each topic, partition and config generates a metadata record.
const (
	topicsPerCreate     = 200
	partitionsPerCreate = 2000
)

// create creates the new topics in bulk, which is about ten times as fast as one request per topic.
func (d *Applier) create(ctx context.Context) {
	var some []topics.NewTopic
	partitions := 0
	flush := func() {
		if len(some) == 0 {
			return
		}
		err := topics.Create(ctx, d.Cluster, some, false)
		for _, n := range some {
			d.Done(declared.Create, "topic "+n.Name, outcomeOf(err, n.Name))
		}
		some, partitions = nil, 0
	}
	for _, change := range d.Plan.Topics {
		if change.Action != declared.Create {
			continue
		}
		if n := max(1, change.Partitions.To); len(some) == topicsPerCreate || partitions+n > partitionsPerCreate {
			flush()
		}
		some, partitions = append(some, newTopic(change)), partitions+max(1, change.Partitions.To)
	}
	flush()
}

// applyTopicChange applies the planned change to a topic, or only validates it if dryRun is set.
func applyTopicChange(ctx context.Context, c *conn.Cluster, change declared.TopicChange, dryRun bool) error {
	switch change.Action {
	case declared.Create:
		return outcomeOf(topics.Create(ctx, c, []topics.NewTopic{newTopic(change)}, dryRun), change.Name)
	case declared.Delete:
		return nil // DeleteTopics has no validate-only mode
	}
	// Configs are changed first, so that new partitions start with them.
	if set, remove := configChanges(change); len(set)+len(remove) > 0 {
		if err := topics.AlterConfigs(ctx, c, change.Name, set, remove, dryRun); err != nil {
			return err
		}
	}
	if change.Partitions != nil {
		return outcomeOf(topics.AddPartitions(ctx, c, change.Name, int32(change.Partitions.To), dryRun), change.Name)
	}
	return nil
}

// newTopic returns the specification of a topic that a plan creates. A topic with an explicit replica assignment is reassigned afterwards, while it
// is still empty.
func newTopic(change declared.TopicChange) topics.NewTopic {
	n := topics.NewTopic{Name: change.Name, Partitions: -1, ReplicationFactor: -1}
	if to := max(change.Partitions.To, len(change.Placement)); to > 0 {
		n.Partitions = to
	}
	if to := change.Replicas.To; to > 0 {
		n.ReplicationFactor = to
	}
	n.Configs, _ = configChanges(change)
	return n
}

// configChanges returns the configs that a plan sets on a topic and the configs that it removes.
func configChanges(change declared.TopicChange) (set map[string]string, remove []string) {
	set = map[string]string{}
	for _, c := range change.Configs {
		if c.To == nil {
			remove = append(remove, c.Key)
		} else {
			set[c.Key] = *c.To
		}
	}
	return set, remove
}
