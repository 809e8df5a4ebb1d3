package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

// RestoredKind is a kind of resource that can be restored from a backup. Kinds are restored in the order below, so that ACLs protect a topic before
// it exists.
type RestoredKind string

// Kinds of resources in a backup.
const (
	RestoreUsers   RestoredKind = "users"
	RestoreACLs    RestoredKind = "acls"
	RestoreQuotas  RestoredKind = "quotas"
	RestoreConfigs RestoredKind = "configs" // cluster-wide broker, group and client metrics configs
	RestoreTopics  RestoredKind = "topics"
)

// RestoredKinds lists all kinds in restore order.
var RestoredKinds = []RestoredKind{RestoreUsers, RestoreACLs, RestoreQuotas, RestoreConfigs, RestoreTopics}

// RestoredState is the outcome for one item of a backup.
type RestoredState string

// Outcomes of a restore. An item that differs from the backup is left unchanged in the cluster.
const (
	RestoredSame      RestoredState = "same"
	RestoredDifferent RestoredState = "different"
	RestoredUnknown   RestoredState = "not compared" // it exists, but the cluster does not disclose its value
	RestoredMissing   RestoredState = "missing"      // dry run only
	RestoredNow       RestoredState = "restored"
	RestoredNot       RestoredState = "not restored"
)

// Restored is the result for one item of a backup.
type Restored struct {
	Kind  RestoredKind  `json:"kind"`
	Name  string        `json:"name"`
	State RestoredState `json:"state"`
	Why   string        `json:"why,omitempty"`
}

// Restore creates the resources of a backup that are missing from a running cluster. If dryRun is set, it only reports them. It never deletes or
// changes existing resources. Topics are created empty, with new IDs and new replica assignments. Restore is safe to retry after a failure.
func (c *Cluster) Restore(ctx context.Context, from *State, kinds []RestoredKind, dryRun bool) ([]Restored, error) {
	r := &restoration{cluster: c, from: from.Image, dryRun: dryRun, items: []Restored{}}
	for _, kind := range RestoredKinds {
		if !slices.Contains(kinds, kind) {
			continue
		}
		do := map[RestoredKind]func(context.Context) error{
			RestoreUsers: r.users, RestoreACLs: r.acls, RestoreQuotas: r.quotas, RestoreConfigs: r.configs, RestoreTopics: r.topics,
		}[kind]
		if err := do(ctx); err != nil {
			return r.items, fmt.Errorf("restore %s: %w", kind, err)
		}
	}
	return r.items, nil
}

type restoration struct {
	cluster *Cluster
	from    *image.Image
	dryRun  bool
	items   []Restored
}

// comparison is the result of comparing an item that exists in the cluster with the backup.
type comparison struct {
	state RestoredState
	why   string
}

// sameIf is the comparison of an item whose value is known.
func sameIf(equal bool) comparison {
	if equal {
		return comparison{state: RestoredSame}
	}
	return comparison{state: RestoredDifferent}
}

// note records the result for an item and calls create if the item is missing. An error from create fails only that item.
func (r *restoration) note(kind RestoredKind, name string, exists bool, compared comparison, create func() error) {
	item := Restored{Kind: kind, Name: name, State: compared.state, Why: compared.why}
	if !exists {
		item.State, item.Why = RestoredNow, ""
		if err := create(); err != nil {
			item.State, item.Why = RestoredNot, err.Error()
		} else if r.dryRun {
			item.State = RestoredMissing
		}
	}
	r.items = append(r.items, item)
}

// users restores the SCRAM credentials from the backup, so users keep their passwords. Only kvorum clusters support this.
func (r *restoration) users(ctx context.Context) error {
	current, err := r.cluster.Users(ctx)
	if err != nil {
		return err
	}
	credentials := map[string][]protocol.RestoredCredential{}
	var names []string
	for c := range r.from.ScramCredentials() {
		if credentials[c.User] == nil {
			names = append(names, c.User)
		}
		credentials[c.User] = append(credentials[c.User], protocol.RestoredCredential{
			Mechanism: int8(c.Mechanism), Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations,
		})
	}
	compared := r.cluster.compareUsers(ctx, current, credentials)
	for _, name := range names {
		result, exists := compared[name]
		r.note(RestoreUsers, name, exists, result, func() error {
			if r.dryRun {
				return nil
			}
			return r.cluster.restoreUser(ctx, name, credentials[name])
		})
	}
	return nil
}

func (c *Cluster) restoreUser(ctx context.Context, name string, credentials []protocol.RestoredCredential) error {
	document, err := json.Marshal(credentials)
	if err != nil {
		return err
	}
	resp, err := c.access.queryNode(ctx, "broker", c.access.Brokers[0], protocol.NewDocumentRequest(protocol.KeyRestoreUser, name, document))
	if err != nil {
		return advise(MakeUser, "restoring credentials from a backup requires kvorum brokers and controllers: %w", err)
	}
	return documentError(resp.(*protocol.DocumentResponse))
}

func (r *restoration) acls(ctx context.Context) error {
	current, unlisted := r.cluster.ACLs(ctx, ACL{}) // fails if the cluster has no authorizer
	for a := range r.from.ACLs() {
		entry := ACL{
			ACLResource{kmsg.ACLResourceType(a.ResourceType), a.ResourceName, kmsg.ACLResourcePatternType(a.PatternType)},
			a.Principal, a.Host, kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.PermissionType),
		}
		r.note(RestoreACLs, entry.String(), slices.Contains(current, entry), comparison{state: RestoredSame}, func() error {
			if r.dryRun || unlisted != nil {
				return unlisted
			}
			return r.cluster.CreateACLs(ctx, []ACL{entry})
		})
	}
	return nil
}

func (r *restoration) quotas(ctx context.Context) error {
	current, err := r.cluster.Quotas(ctx, QuotaEntity{})
	if err != nil {
		return err
	}
	for q := range r.from.ClientQuotas() {
		entity, limits := QuotaEntity{quotaPart(q.Entity.User), quotaPart(q.Entity.ClientID), quotaPart(q.Entity.IP)}, q.Values()
		i := slices.IndexFunc(current, func(q Quota) bool { return q.QuotaEntity == entity })
		r.note(RestoreQuotas, entity.String(), i >= 0, sameIf(i >= 0 && maps.Equal(current[i].Limits, limits)), func() error {
			return r.cluster.AlterQuota(ctx, entity, limits, nil, r.dryRun)
		})
	}
	return nil
}

func quotaPart(n image.QuotaName) string {
	if n.Default {
		return DefaultQuota
	}
	return n.Name
}

// configs restores the cluster-wide broker configs and the configs of groups and client metrics. It skips per-broker configs, because this cluster
// may not have those brokers.
func (r *restoration) configs(ctx context.Context) error {
	if err := r.otherConfigs(ctx); err != nil {
		return err
	}
	stored := r.from.Config(image.Resource{Type: image.ResourceBroker})
	if stored == nil {
		return nil
	}
	all, err := r.cluster.BrokerConfigs(ctx, -1)
	if err != nil {
		return err
	}
	current := map[string]BrokerConfig{}
	for _, c := range all {
		current[c.Key] = c
	}
	for _, key := range stored.Keys() {
		value, _ := stored.Get(key)
		now, set := current[key]
		compared := sameIf(now.Value == value)
		if now.Sensitive {
			compared = comparison{RestoredUnknown, "the cluster does not disclose sensitive configs"}
		}
		r.note(RestoreConfigs, key, set, compared, func() error {
			return r.cluster.AlterBrokerConfigs(ctx, -1, map[string]string{key: value}, nil, r.dryRun)
		})
	}
	return nil
}

func (r *restoration) topics(ctx context.Context) error {
	topics := r.cluster.Topics()
	defer topics.Close()
	listed, err := topics.List(ctx, true)
	if err != nil {
		return err
	}
	var names []string
	for _, t := range listed {
		if r.from.TopicByName(t.Name) != nil {
			names = append(names, t.Name)
		}
	}
	current := map[string]Topic{}
	if len(names) > 0 {
		described, err := topics.Describe(ctx, names)
		if err != nil {
			return err
		}
		for _, t := range described {
			current[t.Name] = t
		}
	}
	for t := range r.from.TopicsByName("") {
		if kafka.InternalTopic(t.Name) {
			continue // brokers create internal topics
		}
		wanted := NewTopic{Name: t.Name, Partitions: t.PartitionCount(), ReplicationFactor: targetReplicas(t.Partition(0))}
		if c := r.from.Config(image.Resource{Type: image.ResourceTopic, Name: t.Name}); c != nil {
			wanted.Configs = c.Values()
		}
		now, exists := current[t.Name]
		r.note(RestoreTopics, t.Name, exists, compareTopic(now, t, wanted.Configs), func() error {
			return topics.Create(ctx, []NewTopic{wanted}, r.dryRun)
		})
	}
	return nil
}
