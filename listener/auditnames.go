package listener

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// maxAuditNames is how many resources an event names: with names of at most
// maxLoggedName bytes its line stays below 8 KiB, escapes included.
const maxAuditNames = 10

// AuditResource is something that a request is about.
type AuditResource struct{ Type, Name string }

// AuditResources are those of a request: the first ones, and how many there are.
type AuditResources struct {
	first [maxAuditNames]AuditResource
	Count int
}

func (n *AuditResources) add(kind, name string) {
	if n.Count < maxAuditNames {
		n.first[n.Count] = AuditResource{kind, shortened(name)}
	}
	n.Count++
}

// Named are the first ones.
func (n *AuditResources) Named() []AuditResource { return n.first[:min(n.Count, maxAuditNames)] }

// Without leaves resources out.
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

// String has the first names as type:name, and how many more there are.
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

// addEach adds the name of each element of a list.
func addEach[T any](n *AuditResources, kind string, list []T, name func(*T) string) {
	for i := range list {
		n.add(kind, name(&list[i]))
	}
}

func pointed(name *string) string {
	if name == nil {
		return "*"
	}
	return *name
}

// changed are the resources that a request wants to change; ok is false for
// requests that change nothing but records, offsets and membership of clients'
// own, and for what nodes say to one another.
func changed(body kmsg.Request) (n AuditResources, ok bool) {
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

// subjects are what kvorum's own requests change, by their keys.
var subjects = map[protocol.Key]string{
	protocol.KeyRecoverQuorum: "recovery", protocol.KeyDeletedTopics: "topic", protocol.KeyRestoreTopic: "topic",
	protocol.KeyRestoreUser: "user", protocol.KeySetAsideRecords: "set-aside-records",
}

// changedAccess is changed for who may do what, and for the nodes.
func changedAccess(body kmsg.Request) (n AuditResources, ok bool) {
	switch r := body.(type) {
	case *kmsg.CreateACLsRequest:
		addEach(&n, "acl", r.Creations, func(c *kmsg.CreateACLsRequestCreation) string {
			return c.Principal + " on " + c.ResourceType.String() + " " + c.ResourceName
		})
	case *kmsg.DeleteACLsRequest:
		addEach(&n, "acl", r.Filters, func(f *kmsg.DeleteACLsRequestFilter) string {
			return pointed(f.Principal) + " on " + f.ResourceType.String() + " " + pointed(f.ResourceName)
		})
	case *kmsg.AlterClientQuotasRequest:
		for i := range r.Entries {
			addEach(&n, "quota", r.Entries[i].Entity, func(e *kmsg.AlterClientQuotasRequestEntryEntity) string { return e.Type + " " + pointed(e.Name) })
		}
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		addEach(&n, "user", r.Deletions, func(d *kmsg.AlterUserSCRAMCredentialsRequestDeletion) string { return d.Name })
		addEach(&n, "user", r.Upsertions, func(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) string { return u.Name })
	case *kmsg.CreateDelegationTokenRequest:
		n.add("token", "of "+pointed(r.OwnerPrincipalName))
	case *kmsg.RenewDelegationTokenRequest, *kmsg.ExpireDelegationTokenRequest: // what names the token is its secret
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
		n.add(subjects[protocol.Key(r.Key())], r.Subject)
	default:
		return n, false
	}
	return n, true
}

func kindOf(t kmsg.ConfigResourceType) string { return t.String() }
