package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/metadata"
	"kvorum/admin/security"
	"kvorum/admin/topics"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/replication"
	"kvorum/protocol"
)

// Kind is a kind of resource that can be restored from a backup. Kinds are restored in the order below, so that ACLs protect a topic before
// it exists.
type Kind string

// Kinds of resources in a backup.
const (
	Users   Kind = "users"
	ACLs    Kind = "acls"
	Quotas  Kind = "quotas"
	Configs Kind = "configs" // cluster-wide broker, group and client metrics configs
	Topics  Kind = "topics"
	// Guardrails are restored last, so that they do not reject topics that already violated them.
	Guardrails Kind = "guardrails"
)

// Kinds lists all kinds in restore order.
var Kinds = []Kind{Users, ACLs, Quotas, Configs, Topics, Guardrails}

// State is the outcome for one item of a backup.
type State string

// Outcomes of a restore. An item that differs from the backup is left unchanged in the cluster.
const (
	RestoredSame      State = "same"
	RestoredDifferent State = "different"
	RestoredUnknown   State = "not compared" // it exists, but the cluster does not disclose its value
	RestoredMissing   State = "missing"      // dry run only
	RestoredNow       State = "restored"
	RestoredNot       State = "not restored"
)

// Result is the result for one item of a backup.
type Result struct {
	Kind  Kind   `json:"kind"`
	Name  string `json:"name"`
	State State  `json:"state"`
	Why   string `json:"why,omitempty"`
}

// FromBackup creates the resources of a backup that are missing from a running cluster. If dryRun is set, it only reports them. It never deletes or
// changes existing resources. Topics are created empty, with new IDs and new replica assignments. It is safe to retry after a failure.
func FromBackup(ctx context.Context, c connection.Cluster, from *metadata.State, kinds []Kind, dryRun bool) ([]Result, error) {
	r := &restoration{cluster: conn.Of(c), from: from.Image, dryRun: dryRun, items: []Result{}}
	for _, kind := range Kinds {
		if !slices.Contains(kinds, kind) {
			continue
		}
		do := map[Kind]func(context.Context) error{
			Users: r.users, ACLs: r.acls, Quotas: r.quotas, Configs: r.configs, Topics: r.topics, Guardrails: r.guardrails,
		}[kind]
		if err := do(ctx); err != nil {
			return r.items, fmt.Errorf("restore %s: %w", kind, err)
		}
	}
	return r.items, nil
}

type restoration struct {
	cluster *conn.Cluster
	from    *image.Image
	dryRun  bool
	items   []Result
}

// comparison is the result of comparing an item that exists in the cluster with the backup.
type comparison struct {
	state State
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
func (r *restoration) note(kind Kind, name string, exists bool, compared comparison, create func() error) {
	item := Result{Kind: kind, Name: name, State: compared.state, Why: compared.why}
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
	current, err := security.Users(ctx, r.cluster)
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
	compared := compareUsers(ctx, r.cluster, current, credentials)
	for _, name := range names {
		result, exists := compared[name]
		r.note(Users, name, exists, result, func() error {
			if r.dryRun {
				return nil
			}
			return restoreUser(ctx, r.cluster, name, credentials[name])
		})
	}
	return nil
}

func restoreUser(ctx context.Context, c *conn.Cluster, name string, credentials []protocol.RestoredCredential) error {
	document, err := json.Marshal(credentials)
	if err != nil {
		return err
	}
	resp, err := c.Access.QueryNode(ctx, "broker", c.Access.Brokers[0], protocol.NewDocumentRequest(protocol.KeyRestoreUser, name, document))
	if err != nil {
		return advice.Errorf(advice.MakeUser, "restoring credentials from a backup requires kvorum brokers and controllers: %w", err)
	}
	return conn.DocumentError(resp.(*protocol.DocumentResponse))
}

func (r *restoration) acls(ctx context.Context) error {
	current, unlisted := security.ACLs(ctx, r.cluster, security.ACL{}) // fails if the cluster has no authorizer
	for a := range r.from.ACLs() {
		entry := security.ACL{
			ACLResource: security.ACLResource{Type: kmsg.ACLResourceType(a.ResourceType), Name: a.ResourceName, Pattern: kmsg.ACLResourcePatternType(a.PatternType)},
			Principal:   a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), Permission: kmsg.ACLPermissionType(a.PermissionType),
		}
		r.note(ACLs, entry.String(), slices.Contains(current, entry), comparison{state: RestoredSame}, func() error {
			if r.dryRun || unlisted != nil {
				return unlisted
			}
			return security.CreateACLs(ctx, r.cluster, []security.ACL{entry})
		})
	}
	return nil
}

func (r *restoration) quotas(ctx context.Context) error {
	current, err := security.Quotas(ctx, r.cluster, security.QuotaEntity{})
	if err != nil {
		return err
	}
	for q := range r.from.ClientQuotas() {
		entity, limits := security.QuotaEntity{User: quotaPart(q.Entity.User), ClientID: quotaPart(q.Entity.ClientID), IP: quotaPart(q.Entity.IP)}, q.Values()
		i := slices.IndexFunc(current, func(q security.Quota) bool { return q.QuotaEntity == entity })
		r.note(Quotas, entity.String(), i >= 0, sameIf(i >= 0 && maps.Equal(current[i].Limits, limits)), func() error {
			return security.AlterQuota(ctx, r.cluster, entity, limits, nil, r.dryRun)
		})
	}
	return nil
}

func quotaPart(n image.QuotaName) string {
	if n.Default {
		return security.DefaultQuota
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
	all, err := cluster.BrokerConfigs(ctx, r.cluster, -1)
	if err != nil {
		return err
	}
	current := map[string]cluster.BrokerConfig{}
	for _, c := range all {
		current[c.Key] = c
	}
	for _, key := range stored.Keys() {
		if key == config.MinISRKey && replication.HasPlaceholder(r.from) {
			continue // Setting the value would make it explicit.
		}
		value, _ := stored.Get(key)
		now, set := current[key]
		compared := sameIf(now.Value == value)
		if now.Sensitive {
			compared = comparison{RestoredUnknown, "the cluster does not disclose sensitive configs"}
		}
		held := false
		r.note(Configs, key, set, compared, func() (err error) {
			if removesRecords(key) {
				if held, err = r.holdTopics(ctx); err != nil {
					return err
				}
			}
			return cluster.AlterBrokerConfigs(ctx, r.cluster, -1, map[string]string{key: value}, nil, r.dryRun)
		})
		if item := &r.items[len(r.items)-1]; held && item.Why == "" {
			item.Why = heldNote
		}
	}
	return nil
}

// errMirrorTopic is why a mirror topic is not restored. An ordinary topic in its place would accept writes, and would keep a mirror from creating it.
var errMirrorTopic = errors.New("the topic was being mirrored: create the mirror again, which creates the topic")

func (r *restoration) topics(ctx context.Context) error {
	listed, err := topics.List(ctx, r.cluster, true)
	if err != nil {
		return err
	}
	var names []string
	for _, t := range listed {
		if r.from.TopicByName(t.Name) != nil {
			names = append(names, t.Name)
		}
	}
	current := map[string]topics.Topic{}
	if len(names) > 0 {
		described, err := topics.Describe(ctx, r.cluster, names)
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
		wanted := topics.NewTopic{Name: t.Name, Partitions: t.PartitionCount(), ReplicationFactor: targetReplicas(t.Partition(0))}
		if c := r.from.Config(image.Resource{Type: image.ResourceTopic, Name: t.Name}); c != nil {
			wanted.Configs = c.Values()
		}
		if config.IsStoredDefault(wanted.Configs[config.MinISRKey]) { // This cluster chooses its own default.
			delete(wanted.Configs, config.MinISRKey)
		}
		if replication.AwaitsRaise(r.from, t.ID) {
			wanted.ReplicationFactor = -1
		}
		now, exists := current[t.Name]
		r.note(Topics, t.Name, exists, compareTopic(now, t, wanted.Configs), func() error {
			if mirrorstate.IsReadOnly(r.from, t) {
				return errMirrorTopic
			}
			return topics.Create(ctx, r.cluster, []topics.NewTopic{wanted}, r.dryRun)
		})
	}
	return nil
}
