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

// RestoredKind is what a backup gives back. The order is that in which it is given back: nobody is to
// reach a topic before it is said who may.
type RestoredKind string

// The kinds.
const (
	RestoreUsers   RestoredKind = "users"
	RestoreACLs    RestoredKind = "acls"
	RestoreQuotas  RestoredKind = "quotas"
	RestoreConfigs RestoredKind = "configs" // of all brokers, groups and client metrics
	RestoreTopics  RestoredKind = "topics"
)

// RestoredKinds are all of them, in that order.
var RestoredKinds = []RestoredKind{RestoreUsers, RestoreACLs, RestoreQuotas, RestoreConfigs, RestoreTopics}

// RestoredState is what became of an item of a backup.
type RestoredState string

// The states. What is different is left as it is in the cluster.
const (
	RestoredSame      RestoredState = "same"
	RestoredDifferent RestoredState = "different"
	RestoredUnknown   RestoredState = "not compared" // it exists, but the cluster does not disclose its value
	RestoredMissing   RestoredState = "missing"      // in a dry run
	RestoredNow       RestoredState = "restored"
	RestoredNot       RestoredState = "not restored"
)

// Restored is an item of a backup.
type Restored struct {
	Kind  RestoredKind  `json:"kind"`
	Name  string        `json:"name"`
	State RestoredState `json:"state"`
	Why   string        `json:"why,omitempty"`
}

// Restore gives a running cluster what it lacks of a backup's metadata, or with dryRun says what that
// would be. Nothing is deleted or changed. Topics get new ids and places, and no records. It may be
// run again after a failure.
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

// note adds an item. make restores one that is missing; its error is the item's own.
func (r *restoration) note(kind RestoredKind, name string, there bool, compared comparison, make func() error) {
	item := Restored{Kind: kind, Name: name, State: compared.state, Why: compared.why}
	if !there {
		item.State, item.Why = RestoredNow, ""
		if err := make(); err != nil {
			item.State, item.Why = RestoredNot, err.Error()
		} else if r.dryRun {
			item.State = RestoredMissing
		}
	}
	r.items = append(r.items, item)
}

// users get the passwords that they had, by what the backup has of these: the clusters of kvorum take it.
func (r *restoration) users(ctx context.Context) error {
	there, err := r.cluster.Users(ctx)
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
	compared := r.cluster.compareUsers(ctx, there, credentials)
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
	resp, err := c.access.askNode(ctx, "broker", c.access.Brokers[0], protocol.NewDocumentRequest(protocol.KeyRestoreUser, name, document))
	if err != nil {
		return advise(MakeUser, "only brokers and controllers of kvorum take passwords from a backup: %w", err)
	}
	return documentError(resp.(*protocol.DocumentResponse))
}

func (r *restoration) acls(ctx context.Context) error {
	there, unlisted := r.cluster.ACLs(ctx, ACL{}) // a cluster without an authorizer has none
	for a := range r.from.ACLs() {
		entry := ACL{
			ACLResource{kmsg.ACLResourceType(a.ResourceType), a.ResourceName, kmsg.ACLResourcePatternType(a.PatternType)},
			a.Principal, a.Host, kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.PermissionType),
		}
		r.note(RestoreACLs, entry.String(), slices.Contains(there, entry), comparison{state: RestoredSame}, func() error {
			if r.dryRun || unlisted != nil {
				return unlisted
			}
			return r.cluster.CreateACLs(ctx, []ACL{entry})
		})
	}
	return nil
}

func (r *restoration) quotas(ctx context.Context) error {
	there, err := r.cluster.Quotas(ctx, QuotaEntity{})
	if err != nil {
		return err
	}
	for q := range r.from.ClientQuotas() {
		entity, limits := QuotaEntity{quotaPart(q.Entity.User), quotaPart(q.Entity.ClientID), quotaPart(q.Entity.IP)}, q.Values()
		i := slices.IndexFunc(there, func(q Quota) bool { return q.QuotaEntity == entity })
		r.note(RestoreQuotas, entity.String(), i >= 0, sameIf(i >= 0 && maps.Equal(there[i].Limits, limits)), func() error {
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

// configs are those of all brokers together, of groups and of client metrics. Those of one broker are for one that
// this cluster may not have.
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
	there := map[string]BrokerConfig{}
	for _, c := range all {
		there[c.Key] = c
	}
	for _, key := range stored.Keys() {
		value, _ := stored.Get(key)
		now, set := there[key]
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
	there := map[string]Topic{}
	if len(names) > 0 {
		described, err := topics.Describe(ctx, names)
		if err != nil {
			return err
		}
		for _, t := range described {
			there[t.Name] = t
		}
	}
	for t := range r.from.TopicsByName("") {
		if kafka.InternalTopic(t.Name) {
			continue // brokers make them
		}
		wanted := NewTopic{Name: t.Name, Partitions: t.PartitionCount(), ReplicationFactor: targetReplicas(t.Partition(0))}
		if c := r.from.Config(image.Resource{Type: image.ResourceTopic, Name: t.Name}); c != nil {
			wanted.Configs = c.Values()
		}
		now, exists := there[t.Name]
		r.note(RestoreTopics, t.Name, exists, compareTopic(now, t, wanted.Configs), func() error {
			return topics.Create(ctx, []NewTopic{wanted}, r.dryRun)
		})
	}
	return nil
}
