package listener

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// maxAuditNames is the maximum number of resources named in an event. With names of at most maxLoggedName bytes, the line stays below 8 KiB,
// including escapes.
const maxAuditNames = 10

// AuditResource is a resource that a request refers to.
type AuditResource struct{ Type, Name string }

// AuditResources holds the first maxAuditNames resources of a request and their total count.
type AuditResources struct {
	first [maxAuditNames]AuditResource
	Count int
}

func (n *AuditResources) add(kind, name string) {
	if n.Count < maxAuditNames {
		n.first[n.Count] = AuditResource{kind, truncateName(name)}
	}
	n.Count++
}

// Named returns the resources whose names were recorded.
func (n *AuditResources) Named() []AuditResource { return n.first[:min(n.Count, maxAuditNames)] }

// Without returns a copy that omits the named resources for which out returns true.
func (n *AuditResources) Without(out func(AuditResource) bool) AuditResources {
	kept := AuditResources{}
	for _, r := range n.Named() {
		if !out(r) {
			kept.first[kept.Count] = r
			kept.Count++
		}
	}
	kept.Count += max(0, n.Count-maxAuditNames)
	return kept
}

// String formats the named resources as type:name, followed by the number of remaining resources.
func (n *AuditResources) String() string {
	var text strings.Builder
	for i, r := range n.Named() {
		if i > 0 {
			text.WriteByte(',')
		}
		text.WriteString(r.Type + ":" + r.Name)
	}
	if more := n.Count - len(n.Named()); more > 0 {
		text.WriteString(" and " + strconv.Itoa(more) + " more")
	}
	return text.String()
}

// addEach adds the name of each element of list to n.
func addEach[T any](n *AuditResources, kind string, list []T, name func(*T) string) {
	for i := range list {
		n.add(kind, name(&list[i]))
	}
}

func nameOrWildcard(name *string) string {
	if name == nil {
		return "*"
	}
	return *name
}

// changedResources returns the resources that a request would change. ok is false for inter-node requests, and for requests that change at most a
// client's own records, offsets or group membership.
func changedResources(body kmsg.Request) (n AuditResources, ok bool) {
	switch r := body.(type) {
	case *kmsg.CreateTopicsRequest:
		addEach(&n, "topic", r.Topics, func(t *kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	case *kmsg.DeleteTopicsRequest:
		addEach(&n, "topic", r.TopicNames, func(t *string) string { return *t })
		addEach(&n, "topic", r.Topics, func(t *kmsg.DeleteTopicsRequestTopic) string {
			if t.Topic == nil {
				return kafka.UUID(t.TopicID).String()
			}
			return *t.Topic
		})
	case *kmsg.CreatePartitionsRequest:
		addEach(&n, "topic", r.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
	case *kmsg.DeleteRecordsRequest:
		addEach(&n, "topic", r.Topics, func(t *kmsg.DeleteRecordsRequestTopic) string { return t.Topic })
	case *kmsg.ElectLeadersRequest:
		addEach(&n, "topic", r.Topics, func(t *kmsg.ElectLeadersRequestTopic) string { return t.Topic })
	case *kmsg.AlterPartitionAssignmentsRequest:
		addEach(&n, "topic", r.Topics, func(t *kmsg.AlterPartitionAssignmentsRequestTopic) string { return t.Topic })
	case *kmsg.AlterReplicaLogDirsRequest:
		for i := range r.Dirs {
			addEach(&n, "topic", r.Dirs[i].Topics, func(t *kmsg.AlterReplicaLogDirsRequestDirTopic) string { return t.Topic })
		}
	case *kmsg.DeleteGroupsRequest:
		addEach(&n, "group", r.Groups, func(g *string) string { return *g })
	case *kmsg.OffsetDeleteRequest:
		n.add("group", r.Group)
	case *kmsg.AlterConfigsRequest:
		for i := range r.Resources {
			n.add(kindOf(r.Resources[i].ResourceType), r.Resources[i].ResourceName)
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		for i := range r.Resources {
			n.add(kindOf(r.Resources[i].ResourceType), r.Resources[i].ResourceName)
		}
	default:
		return changedAccess(body)
	}
	return n, true
}

// resourceTypes maps the API keys of kvorum-specific requests to the type of resource that they change.
var resourceTypes = map[protocol.Key]string{
	protocol.KeyRecoverQuorum: "recovery", protocol.KeyDeletedTopics: "topic", protocol.KeyRestoreTopic: "topic",
	protocol.KeyRestoreUser: "user", protocol.KeySetAsideRecords: "set-aside-records",
}

// changedAccess is the part of changedResources that covers ACLs, quotas, credentials and cluster membership.
func changedAccess(body kmsg.Request) (n AuditResources, ok bool) {
	switch r := body.(type) {
	case *kmsg.CreateACLsRequest:
		addEach(&n, "acl", r.Creations, func(c *kmsg.CreateACLsRequestCreation) string {
			return c.Principal + " on " + c.ResourceType.String() + " " + c.ResourceName
		})
	case *kmsg.DeleteACLsRequest:
		addEach(&n, "acl", r.Filters, func(f *kmsg.DeleteACLsRequestFilter) string {
			return nameOrWildcard(f.Principal) + " on " + f.ResourceType.String() + " " + nameOrWildcard(f.ResourceName)
		})
	case *kmsg.AlterClientQuotasRequest:
		for i := range r.Entries {
			addEach(&n, "quota", r.Entries[i].Entity, func(e *kmsg.AlterClientQuotasRequestEntryEntity) string { return e.Type + " " + nameOrWildcard(e.Name) })
		}
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		addEach(&n, "user", r.Deletions, func(d *kmsg.AlterUserSCRAMCredentialsRequestDeletion) string { return d.Name })
		addEach(&n, "user", r.Upsertions, func(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) string { return u.Name })
	case *kmsg.CreateDelegationTokenRequest:
		n.add("token", "of "+nameOrWildcard(r.OwnerPrincipalName))
	case *kmsg.RenewDelegationTokenRequest, *kmsg.ExpireDelegationTokenRequest: // the token is identified by its HMAC, which is secret
	case *kmsg.UpdateFeaturesRequest:
		addEach(&n, "feature", r.FeatureUpdates, func(u *kmsg.UpdateFeaturesRequestFeatureUpdate) string { return u.Feature })
	case *kmsg.UnregisterBrokerRequest:
		n.add("broker", strconv.Itoa(int(r.BrokerID)))
	case *kmsg.UnregisterControllerRequest:
		n.add("controller", strconv.Itoa(int(r.ControllerID)))
	case *kmsg.AddRaftVoterRequest:
		n.add("controller", strconv.Itoa(int(r.VoterID)))
	case *kmsg.RemoveRaftVoterRequest:
		n.add("controller", strconv.Itoa(int(r.VoterID)))
	case *protocol.AlterMigrationRequest:
		n.add("migration", r.Action.String())
	case *protocol.DocumentRequest:
		if r.Subject == "" {
			return n, false
		}
		n.add(resourceTypes[protocol.Key(r.Key())], r.Subject)
	default:
		return n, false
	}
	return n, true
}

func kindOf(t kmsg.ConfigResourceType) string { return t.String() }
