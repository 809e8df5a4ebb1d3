package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/connection"
	"kvorum/admin/declared"
	"kvorum/admin/failure"
	"kvorum/admin/guardrails"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/reassign"
	"kvorum/admin/security"
	"kvorum/admin/topics"
	"kvorum/admin/undelete"
	"kvorum/internal/clock"
)

// Plan plans the changes that bring the cluster to the declared state. It changes nothing. If prune is set, the plan also deletes resources that
// the declaration owns but does not list. It compares no passwords.
func Plan(ctx context.Context, cl connection.Cluster, want *declared.Desired, prune bool) (*declared.Plan, error) {
	return PlanWithPasswords(ctx, cl, want, prune, func(declared.UserChange) (string, error) { return "", NoPassword(errors.ErrUnsupported) })
}

// PlanWithPasswords is like Plan, and also plans to change the passwords that differ or cannot be compared (see [security.HasPassword]).
func PlanWithPasswords(ctx context.Context, cl connection.Cluster, want *declared.Desired, prune bool, passwords Passwords) (*declared.Plan, error) {
	c := conn.Of(cl)
	have, err := State(ctx, c, want.Needs())
	if err != nil {
		return nil, err
	}
	if len(want.Owns.Guardrails) > 0 && errors.Is(have.GuardrailsErr, guardrails.ErrNotListed) { // The plan would omit the guardrails to prune.
		return nil, have.GuardrailsErr
	}
	if len(want.Owns.Topics) > 0 {
		if err := markMirrorTopics(ctx, c, have.Topics); err != nil {
			return nil, err
		}
	}
	if have.TopicDefaults, err = retentionDefaults(ctx, c, have.Topics); err != nil {
		return nil, err
	}
	have.Asker = c.Access.Security.Names(ctx)
	uncompared := comparePasswords(ctx, c, want.Users, have, passwords)
	plan, err := declared.Compare(want, have, prune)
	if err == nil {
		plan.Uncompared = uncompared
		forecastDeletions(ctx, c, plan)
	}
	return plan, err
}

// forecastDeletions adds to each topic deletion in a plan whether the topic can be restored afterwards.
func forecastDeletions(ctx context.Context, c *conn.Cluster, plan *declared.Plan) {
	var names []string
	for _, change := range plan.Topics {
		if change.Action == declared.Delete {
			names = append(names, change.Name)
		}
	}
	forecasts := undelete.ForecastRestore(ctx, c, names)
	for _, change := range plan.Topics {
		if forecast, deleted := forecasts[change.Name]; deleted {
			change.DataLoss[0] += "; it " + forecast.String()
		}
	}
}

// State returns the current state of the resources that can be declared. It requests only the parts in needs, because a principal that may
// change topics often may not describe users.
func State(ctx context.Context, c connection.Cluster, needs declared.Needs) (*declared.State, error) {
	state := &declared.State{}
	topics := func(ctx context.Context, c *conn.Cluster, s *declared.State) error {
		return declaredTopics(ctx, c, s, needs.Topic)
	}
	for _, part := range []struct {
		needed bool
		read   func(context.Context, *conn.Cluster, *declared.State) error
	}{
		{needs.Topics, topics}, {needs.Users, declaredUsers}, {needs.ACLs, declaredACLs}, {needs.Quotas, declaredQuotas}, {needs.Guardrails, declaredGuardrails},
	} {
		if part.needed {
			if err := part.read(ctx, conn.Of(c), state); err != nil {
				return nil, err
			}
		}
	}
	return state, nil
}

// declaredTopics reads the topics that needed selects, or all topics if needed is nil.
func declaredTopics(ctx context.Context, c *conn.Cluster, state *declared.State, needed func(string) bool) error {
	state.Topics = map[string]declared.TopicState{}
	listed, err := topics.List(ctx, c, true)
	if err != nil {
		return err
	}
	var names []string
	for _, t := range listed {
		if needed == nil || needed(t.Name) {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	described, err := topics.Describe(ctx, c, names)
	if err != nil && !errors.As(err, new(failure.Failures)) { // Failures means that some topics were just deleted
		return err
	}
	moving, err := movingTo(ctx, c)
	if err != nil {
		return err
	}
	for _, t := range described {
		one := declared.TopicState{Internal: t.Internal, Configs: t.Configs}
		for _, p := range t.Partitions {
			replicas, moves := moving[topicpart.Key{Topic: t.Name, Partition: p.ID}]
			if !moves {
				replicas = p.Replicas
			}
			one.Replicas = append(one.Replicas, replicas)
		}
		state.Topics[t.Name] = one
	}
	return nil
}

// movingTo returns the target replicas of the partitions that are being reassigned. Until a reassignment completes, a partition also has its old
// replicas, and thus more than were declared. If the cluster rejects the request, the result is empty.
func movingTo(ctx context.Context, c *conn.Cluster) (map[topicpart.Key][]int32, error) {
	moving, err := reassign.Moves(ctx, c)
	if err != nil && !errors.As(err, new(*kerr.Error)) {
		return nil, err
	}
	to := map[topicpart.Key][]int32{}
	for _, m := range moving {
		to[topicpart.Key{Topic: m.Topic, Partition: m.Partition}] = m.Move().To
	}
	return to, nil
}

func declaredUsers(ctx context.Context, c *conn.Cluster, state *declared.State) error {
	users, err := security.Users(ctx, c)
	state.Users = map[string][]declared.Credential{}
	for _, u := range users {
		for _, cred := range u.Credentials {
			state.Users[u.Name] = append(state.Users[u.Name], declared.Credential{Mechanism: cred.Mechanism, Iterations: int(cred.Iterations)})
		}
	}
	return err
}

func declaredACLs(ctx context.Context, c *conn.Cluster, state *declared.State) error {
	entries, err := security.ACLs(ctx, c, security.ACL{})
	if errors.Is(err, kerr.SecurityDisabled) {
		state.NoAuthorizer = true
		return nil
	}
	for _, a := range entries {
		state.ACLs = append(state.ACLs, declared.ACL{
			Resource: declared.Resource(a.ACLResource), Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.Permission})
	}
	return err
}

// DeclaredACL converts an ACL from a plan.
func DeclaredACL(a declared.ACL) security.ACL {
	return security.ACL{ACLResource: security.ACLResource(a.Resource), Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.Permission}
}

func declaredQuotas(ctx context.Context, c *conn.Cluster, state *declared.State) error {
	quotas, err := security.Quotas(ctx, c, security.QuotaEntity{})
	state.Quotas = map[declared.QuotaEntity]map[string]float64{}
	for _, q := range quotas {
		state.Quotas[declared.QuotaEntity(q.QuotaEntity)] = q.Limits
	}
	return err
}

// Moves returns the reassignments that give topics the replication factor or the replica assignment in a plan. It omits partitions that the
// plan has not created yet.
func Moves(ctx context.Context, c connection.Cluster, p *declared.Plan) ([]reassign.Move, error) {
	wanted, byReplicas := map[string]map[int32][]int32{}, map[int][]string{}
	m, err := conn.Of(c).Metadata(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range p.Topics {
		for i, replicas := range t.Placement {
			if _, exists := m.Topics[t.Name].Partitions[int32(i)]; exists {
				topicpart.Put(wanted, t.Name, int32(i), replicas)
			}
		}
		if t.Action == declared.Change && t.Replicas != nil {
			byReplicas[t.Replicas.To] = append(byReplicas[t.Replicas.To], t.Name)
		}
	}
	for _, replicas := range slices.Sorted(maps.Keys(byReplicas)) {
		plan, err := reassign.PlanBalance(ctx, c, reassign.Balance{Topics: byReplicas[replicas], Replicas: replicas})
		if err != nil {
			return nil, err
		}
		maps.Copy(wanted, plan.Wanted)
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	return reassign.PlanMoves(ctx, c, wanted)
}

// awaitPartitions waits until the new partitions that a plan still has to reassign appear in the broker's metadata.
func awaitPartitions(ctx context.Context, c *conn.Cluster, p *declared.Plan) error {
	const enough = 10 * time.Second
	missing := func() (bool, error) {
		m, err := c.Metadata(ctx)
		return slices.ContainsFunc(p.Topics, func(t declared.TopicChange) bool {
			moves := t.Action != declared.Delete && (len(t.Placement) > 0 || t.Action == declared.Change && t.Replicas != nil)
			return moves && t.Partitions != nil && len(m.Topics[t.Name].Partitions) < t.Partitions.To
		}), err
	}
	for deadline := time.Now().Add(enough); ; {
		if wait, err := missing(); err != nil || !wait || time.Now().After(deadline) || !clock.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}
