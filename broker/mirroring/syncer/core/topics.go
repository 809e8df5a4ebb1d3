package core

import (
	"maps"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// SourceTopic is a topic in a Metadata response of the source.
type SourceTopic struct {
	Name string
	// ID is zero if the source does not report IDs.
	ID kafka.TopicID
	// Leaders has the leader of each partition. A partition without a leader has the zero value.
	Leaders  []kafka.Endpoint
	Internal bool
	Error    errcode.Code
}

// LocalTopic is a topic of the mirror at the destination.
type LocalTopic struct {
	mirror.Topic
	ID         kafka.TopicID
	Partitions int
	// Overrides holds the configs that are set on the topic.
	Overrides map[string]string
}

// Destination is what discovery needs to know about the destination.
type Destination struct {
	// Topics holds the mirror's topics in all phases, by name.
	Topics map[string]LocalTopic
	// Exists reports whether the cluster has a topic, regardless of the mirror.
	Exists func(name string) bool
	// Selects reports whether the mirror is to add a topic.
	Selects func(name string) bool
}

// Discovery divides the source's topics by what the mirror does with them.
type Discovery struct {
	// New topics must be created. Followed topics are being mirrored. Conflicting topics are selected, but their names are in use.
	New, Followed, Conflicting []SourceTopic
}

// Deletions remembers the mirror topics that were missing at the source, with their Attempt at that time. If a source does not report topic IDs, this
// is the only evidence that a topic with the same name is another topic. Resuming the topic clears the evidence.
type Deletions map[kafka.TopicID]int

// Discover compares the source's topics with the destination's. source must have an entry for each topic that is being mirrored, if only with an error.
func (deleted Deletions) Discover(source []SourceTopic, d Destination, findings *Findings) Discovery {
	deleted.prune(d.Topics)
	var found Discovery
	for _, t := range source {
		local, mirrored := d.Topics[t.Name]
		switch {
		case mirrored && (local.Phase != mirror.Mirroring || local.Unstarted), !mirrored && (isInternal(t) || !d.Selects(t.Name)):
		case t.Error == errcode.TopicAuthorizationFailed:
			findings.Add(mirror.MissingPermission, t.Name, "The source does not allow DESCRIBE on topic %s. Grant READ and DESCRIBE_CONFIGS on it.", t.Name)
		case t.Error == errcode.UnknownTopicOrPartition && mirrored:
			deleted[local.ID] = local.Attempt
			findings.Add(mirror.SourceDeleted, t.Name, "Topic %s no longer exists at the source. Its mirrored records remain. Fail over the topic to keep them.", t.Name)
		case t.Error != errcode.None || len(t.Leaders) == 0: // The topic is being created or deleted.
		case mirrored && deleted.Recreated(t, local):
			reportRecreated(t, local, findings)
		case mirrored:
			found.Followed = append(found.Followed, t)
		case d.Exists(t.Name):
			found.Conflicting = append(found.Conflicting, t)
			findings.Add(mirror.TopicExists, t.Name, "Topic %s already exists in this cluster and is not mirrored. Exclude it from the mirror, or "+
				"delete it here if its records are not needed. If the source mirrors this cluster, use `kvorum mirror reverse` instead.", t.Name)
		default:
			found.New = append(found.New, t)
		}
	}
	return found
}

// prune forgets the topics that were resumed, or deleted at the destination.
func (deleted Deletions) prune(topics map[string]LocalTopic) {
	current := map[kafka.TopicID]bool{}
	for _, local := range topics {
		if attempt, ok := deleted[local.ID]; ok && attempt == local.Attempt {
			current[local.ID] = true
		}
	}
	maps.DeleteFunc(deleted, func(id kafka.TopicID, _ int) bool { return !current[id] })
}

func reportRecreated(t SourceTopic, local LocalTopic, findings *Findings) {
	var doubt string
	if !HasIDs(t, local) {
		doubt = " The source reports no topic IDs, so if the topic was only unavailable, resume it instead."
	}
	findings.Add(mirror.SourceRecreated, t.Name, "Topic %s was deleted and created again at the source, so its configs and group offsets are not copied. "+
		"Fail over the topic to keep its records, and then delete it to mirror the new topic.%s", t.Name, doubt)
}

// Recreated reports whether a source topic is another topic than the one that local mirrors.
func (deleted Deletions) Recreated(t SourceTopic, local LocalTopic) bool {
	if HasIDs(t, local) {
		return t.ID != local.SourceID
	}
	_, wasMissing := deleted[local.ID]
	return wasMissing || len(t.Leaders) < local.Partitions
}

// HasIDs reports whether topic IDs can show that the source topic was recreated.
func HasIDs(t SourceTopic, local LocalTopic) bool { return !t.ID.IsZero() && !local.SourceID.IsZero() }

// maxReportedPartitions is well below the number of partitions that a controller creates in one request, and keeps each decision short.
const maxReportedPartitions = 2000

// SplitReports divides topics among ReportMirror requests. A very large topic gets its own request, so that its rejection affects no other topic.
func SplitReports(topics []mirror.SourceTopic) (requests [][]mirror.SourceTopic) {
	for len(topics) > 0 {
		n, partitions := 1, topics[0].Partitions
		for n < min(len(topics), mirror.MaxReported) && partitions+topics[n].Partitions <= maxReportedPartitions {
			n, partitions = n+1, partitions+topics[n].Partitions
		}
		requests, topics = append(requests, topics[:n]), topics[n:]
	}
	return requests
}
