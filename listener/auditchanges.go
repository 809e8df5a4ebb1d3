package listener

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// addChanged adds the resources that a request changes. An API needs a case here only if the names in its fields do not describe the change. No case
// may add a config value or a credential.
func (a *Audit) addChanged(l *resourceList, req kmsg.Request, resp kmsg.Response) {
	if !l.addDataChange(req, resp) && !l.addAccessChange(req, resp) && !l.addClusterChange(req) {
		a.collect(l, req, nestedNames)
	}
}

func (l *resourceList) addDataChange(req kmsg.Request, resp kmsg.Response) bool {
	switch r := req.(type) {
	case *kmsg.DeleteTopicsRequest:
		deleted, _ := resp.(*kmsg.DeleteTopicsResponse)
		l.addDeletedTopics(r, deleted)
	case *kmsg.DeleteGroupsRequest:
		for _, group := range r.Groups {
			l.add("group", group, "")
		}
	case *kmsg.ElectLeadersRequest:
		election := choose(r.ElectionType == 0, "preferred", "unclean")
		if r.Topics == nil {
			l.add("topic", "*", election)
		}
		for _, t := range r.Topics {
			l.add("topic", t.Topic, election)
		}
	case *kmsg.WriteTxnMarkersRequest:
		for _, m := range r.Markers {
			for _, t := range m.Topics {
				l.add("topic", t.Topic, fmt.Sprintf("%s producer %d in partitions %v", choose(m.Committed, "commit", "abort"), m.ProducerID, t.Partitions))
			}
		}
	case *kmsg.AlterConfigsRequest:
		for _, c := range r.Resources {
			names := joined(c.Configs, func(c kmsg.AlterConfigsRequestResourceConfig) string { return c.Name })
			l.addEach(c.ResourceType.String(), c.ResourceName, names)
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		for _, c := range r.Resources {
			operations := joined(c.Configs, func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) string { return c.Op.String() + " " + c.Name })
			l.addEach(c.ResourceType.String(), c.ResourceName, operations)
		}
	default:
		return false
	}
	return true
}

// addDeletedTopics takes the name of a topic that is deleted by ID from the response, because the metadata no longer has it.
func (l *resourceList) addDeletedTopics(req *kmsg.DeleteTopicsRequest, resp *kmsg.DeleteTopicsResponse) {
	names := map[kafka.UUID]string{}
	if resp != nil {
		for _, t := range resp.Topics {
			if t.Topic != nil {
				names[t.TopicID] = *t.Topic
			}
		}
	}
	for _, name := range req.TopicNames {
		l.add("topic", name, "")
	}
	for _, t := range req.Topics {
		if t.Topic != nil {
			l.add("topic", *t.Topic, "")
		} else {
			l.add("topic", kafka.UUID(t.TopicID).String(), names[t.TopicID])
		}
	}
}

func (l *resourceList) addAccessChange(req kmsg.Request, resp kmsg.Response) bool {
	switch r := req.(type) {
	case *kmsg.CreateACLsRequest:
		for _, c := range r.Creations {
			l.add("acl", aclName(c.Principal, c.ResourceType, c.ResourceName), aclDetail(c.PermissionType, c.Operation, c.ResourcePatternType, c.Host))
		}
	case *kmsg.DeleteACLsRequest:
		deleted, _ := resp.(*kmsg.DeleteACLsResponse)
		l.addDeletedACLs(r, deleted)
	case *kmsg.AlterClientQuotasRequest:
		for _, entry := range r.Entries {
			operations := joined(entry.Ops, func(o kmsg.AlterClientQuotasRequestEntryOp) string {
				return choose(o.Remove, "DELETE "+o.Key, fmt.Sprintf("SET %s=%g", o.Key, o.Value))
			})
			for _, e := range entry.Entity {
				l.addEach("quota", e.Type+" "+nameOrWildcard(e.Name), operations)
			}
		}
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		for _, d := range r.Deletions {
			l.add("user", d.Name, "DELETE "+scramMechanisms[d.Mechanism])
		}
		for _, u := range r.Upsertions {
			l.add("user", u.Name, "SET "+scramMechanisms[u.Mechanism])
		}
	case *kmsg.CreateDelegationTokenRequest:
		l.add("token", "of "+nameOrWildcard(r.OwnerPrincipalName), "")
	default:
		return false
	}
	return true
}

var scramMechanisms = map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}

// addDeletedACLs adds the filters and then the ACLs that they removed, because a filter with wildcards does not show what was deleted.
func (l *resourceList) addDeletedACLs(req *kmsg.DeleteACLsRequest, resp *kmsg.DeleteACLsResponse) {
	for _, f := range req.Filters {
		l.add("acl", aclName(nameOrWildcard(f.Principal), f.ResourceType, nameOrWildcard(f.ResourceName)),
			"filter "+aclDetail(f.PermissionType, f.Operation, f.ResourcePatternType, nameOrWildcard(f.Host)))
	}
	if resp == nil {
		return
	}
	for _, result := range resp.Results {
		for _, m := range result.MatchingACLs {
			l.add("acl", aclName(m.Principal, m.ResourceType, m.ResourceName), aclDetail(m.PermissionType, m.Operation, m.ResourcePatternType, m.Host))
		}
	}
}

func aclName(principal string, kind kmsg.ACLResourceType, name string) string {
	return principal + " on " + kind.String() + " " + name
}

func aclDetail(permission kmsg.ACLPermissionType, operation kmsg.ACLOperation, pattern kmsg.ACLResourcePatternType, host string) string {
	return fmt.Sprintf("%s %s; %s; host %s", permission, operation, pattern, host)
}

// subjectTypes maps a kvorum-specific API to the type of its subject.
var subjectTypes = map[protocol.Key]string{
	protocol.KeyRecoverQuorum: "recovery", protocol.KeyDeletedTopics: "topic", protocol.KeyRestoreTopic: "topic",
	protocol.KeyRestoreUser: "user", protocol.KeySetAsideRecords: "set-aside-records", protocol.KeyAlterGuardrails: "guardrail",
	protocol.KeyAlterBalancer: "balancer", protocol.KeyAlterMirror: "mirror", protocol.KeySyncMirror: "mirror",
	protocol.KeyAlterRetentionHolds: "retention-holds", protocol.KeyStartScrub: "scrub", protocol.KeySkipCorruptRecords: "topic",
	protocol.KeyAlterLosses: "losses",
}

func (l *resourceList) addClusterChange(req kmsg.Request) bool {
	switch r := req.(type) {
	case *kmsg.UpdateFeaturesRequest:
		for _, u := range r.FeatureUpdates {
			l.add("feature", u.Feature, fmt.Sprint("level ", u.MaxVersionLevel))
		}
	case *kmsg.UnregisterBrokerRequest:
		l.add("broker", fmt.Sprint(r.BrokerID), "")
	case *kmsg.UnregisterControllerRequest:
		l.add("controller", fmt.Sprint(r.ControllerID), "")
	case *kmsg.AddRaftVoterRequest:
		l.add("controller", fmt.Sprint(r.VoterID), "")
	case *kmsg.RemoveRaftVoterRequest:
		l.add("controller", fmt.Sprint(r.VoterID), "")
	case *protocol.AlterMigrationRequest:
		l.add("migration", r.Action.String(), "")
	case *protocol.DocumentRequest:
		if r.Subject != "" {
			l.add(subjectTypes[protocol.Key(r.Key())], r.Subject, documentDetail(r))
		}
		l.addReleasedTopics(r)
	default:
		return false
	}
	return true
}

// addReleasedTopics names the topics whose retention an AlterRetentionHolds request resumes.
func (l *resourceList) addReleasedTopics(r *protocol.DocumentRequest) {
	var change protocol.RetentionHoldsChange
	if protocol.Key(r.Key()) != protocol.KeyAlterRetentionHolds || r.Decode(&change) != nil {
		return
	}
	for _, t := range change.Release {
		l.add("topic", t.Name, "release the retention hold")
	}
}

// documentDetail identifies the records that a restore exposes, which can belong to a topic with another name, and the topic that it deletes. For a
// guardrail, the balancer, a mirror, a scrub, skipped records or losses, it is the change itself.
func documentDetail(r *protocol.DocumentRequest) string {
	switch protocol.Key(r.Key()) {
	case protocol.KeyAlterGuardrails, protocol.KeyAlterBalancer, protocol.KeyStartScrub, protocol.KeySkipCorruptRecords, protocol.KeyAlterLosses:
		return string(r.Document[:min(len(r.Document), maxAuditText+1)]) // The extra byte makes the caller mark the text as truncated.
	case protocol.KeyAlterMirror, protocol.KeySyncMirror:
		return mirrorDetail(r)
	}
	var t struct { // the fields of protocol.RestoredTopic that have a fixed size
		TopicID kafka.TopicID `json:"topic_id"`
		Replace kafka.TopicID `json:"replace"`
	}
	if protocol.Key(r.Key()) != protocol.KeyRestoreTopic || r.Decode(&t) != nil {
		return ""
	}
	return "restore ID " + t.TopicID.String() + choose(t.Replace.IsZero(), "", "; delete ID "+t.Replace.String())
}

func nameOrWildcard(name *string) string {
	if name == nil {
		return "*"
	}
	return *name
}

func choose(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

// joined formats the elements of list as one or more details. It starts a new detail before one would be truncated, so that the first configs of a
// request cannot hide the others.
func joined[T any](list []T, format func(T) string) []string {
	const separator = "; "
	details := []string{""}
	for _, element := range list {
		switch text, last := format(element), &details[len(details)-1]; {
		case *last == "":
			*last = text
		case len(*last)+len(separator)+len(text) > maxAuditText:
			details = append(details, text)
		default:
			*last += separator + text
		}
	}
	return details
}

// addEach adds a resource once for each detail.
func (l *resourceList) addEach(kind, name string, details []string) {
	fit := min(len(details), l.limit-len(l.named))
	for _, detail := range details[:fit] {
		l.add(kind, name, detail)
	}
	l.omitted += len(details) - fit
}
