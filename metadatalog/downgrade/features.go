// Package downgrade has the table of the features that earlier releases lack, and decides from the metadata which of them are in use. Three parts of kvorum
// act on that table: the controller rejects the registration of a broker that would damage data, each broker marks its log directories so that such a
// release does not start on them, and `kvorum cluster features check-downgrade` reports all of it beforehand.
//
// A feature that an earlier release cannot handle needs one row here, and no other code. docs/internals/formats/required-release.md describes the marks.
//
//kvorum:pure
package downgrade

import (
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/release"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/retentionhold"
)

// Cluster is the state from which the use of features is decided.
type Cluster struct {
	Image *image.Image
	// Mirrors may be nil.
	Mirrors *mirrorstate.Cache
	// VotersChanged is true if a controller has been added or removed. Only Check needs it.
	VotersChanged bool
	// DeletedTiered is the name of a deleted tiered topic that can still be restored, or "". Only the brokers know such topics.
	DeletedTiered string
}

// refusal is a set of the ways in which a release is kept from serving a cluster.
type refusal uint8

const (
	// byMark stops the release on every log directory, also without a quorum.
	byMark refusal = 1 << iota
	// byController rejects the registration of a kvorum broker, also one with empty log directories.
	byController
	// alsoKafka extends byController to Apache Kafka's brokers.
	alsoKafka
	// byItself means that the release fails on its own.
	byItself
)

type feature struct {
	name string
	// since is the first release with the feature.
	since release.Release
	// refusal is empty if an earlier release destroys no data, but still must not be used.
	refusal refusal
	// inUse returns an example of the feature's use, or "" if it is not in use.
	inUse func(Cluster) string
	// effect is what an earlier release would do, and remedy how to stop using the feature.
	effect, remedy string
}

var features = []feature{
	{
		// A recovery can happen during a rolling upgrade, so the controller must accept the brokers that have not been upgraded yet.
		name: "retention holds", since: release.V0100, refusal: byMark, inUse: heldTopic,
		effect: "ignores the hold, and deletes records under a retention that may be outdated",
		remedy: "review and release the holds with `kvorum topic retention-hold`",
	},
	{
		name: "producer resets", since: release.V0100, refusal: byMark | byController, inUse: promotedTopic,
		effect: "can take a new producer for a mirrored one, and discard its records as duplicates",
		remedy: "none",
	},
	{
		name: "tiered storage", since: release.V090, refusal: byMark | byController, inUse: tieredTopic,
		effect: "takes the local log for the whole log, so that the remote segments are deleted",
		remedy: "delete and purge the tiered topics, or disable tiering for them, which deletes their remote records",
	},
	{
		name: "mirrors", since: release.V090, refusal: byMark | byController | alsoKafka, inUse: mirrorTopic,
		effect: "accepts writes to mirror topics",
		remedy: "promote or fail over every mirror in `kvorum mirror list`",
	},
	{
		name: "balancer moves", since: release.V090, inUse: balancerWork,
		effect: "neither completes a decommission nor removes the balancer's throttles",
		remedy: "run `kvorum cluster balancer pause`, and wait for the moves and decommissions in `kvorum cluster balancer status`",
	},
	{
		name: "guardrails", since: release.V090, inUse: anyGuardrail,
		effect: "does not enforce guardrails, including the protection against deletion",
		remedy: "delete the guardrails in `kvorum guardrail list`",
	},
	{
		// No mark stops the first release without also stopping the second.
		name: "transactions", since: release.Second, refusal: byController, inUse: topicExists(kafka.TransactionsTopic),
		effect: "cannot coordinate transactions, and may treat aborted records as committed",
		remedy: "none, because transactional records remain in the logs",
	},
	{
		name: "share groups", since: release.Second, inUse: topicExists(kafka.ShareStateTopic),
		effect: "cannot load the records of share groups",
		remedy: "none, because the records remain in __consumer_offsets",
	},
	{
		name: "consumer and streams group protocols", since: release.Second, inUse: newGroupProtocols,
		effect: "cannot load the records of groups that use these protocols",
		remedy: "delete any such groups in `kvorum group list`, and run `kvorum cluster features downgrade group.version=0 streams.version=0`",
	},
	{
		name: "ACLs", since: release.Second, inUse: anyACL,
		effect: "does not enforce ACLs on brokers",
		remedy: "delete the ACLs in `kvorum acl list`",
	},
	{
		name: "quorum changes", since: release.Second, refusal: byItself, inUse: changedVoters,
		effect: "cannot run a controller of this quorum",
		remedy: "none",
	},
	{
		name: "feature levels", since: release.Second, refusal: byItself, inUse: levelAbove(image.MV43IV0, 1),
		effect: "does not support the level",
		remedy: "lower the level with `kvorum cluster features downgrade`, if that is possible",
	},
}

func heldTopic(c Cluster) string {
	for t := range retentionhold.Topics(c.Image, "") {
		return "topic " + t.Name + " is held"
	}
	return ""
}

func tieredTopic(c Cluster) string {
	for name := range c.Image.TieredTopics() {
		return "topic " + name + " is tiered"
	}
	if c.DeletedTiered != "" { // An earlier release would restore the topic from its local logs alone.
		return "deleted topic " + c.DeletedTiered + " is tiered and can be restored"
	}
	return ""
}

func mirrorTopic(c Cluster) string {
	if name := c.Mirrors.Read(c.Image).ReadOnlyTopic(c.Image); name != "" {
		return "topic " + name + " is mirrored"
	}
	return ""
}

func promotedTopic(c Cluster) string {
	if name := c.Mirrors.Read(c.Image).TopicWithReset(c.Image); name != "" {
		return "topic " + name + " was promoted from a mirror"
	}
	return ""
}

func balancerWork(c Cluster) string {
	if moves := c.Image.Config(balancerstate.Moves.Resource()); moves != nil && moves.Len() > 0 {
		return "the balancer is moving replicas"
	}
	for b := range c.Image.Brokers() {
		if d, ok := balancerstate.Decommissions.Get(c.Image, b.ID); ok && !d.Finished() {
			return fmt.Sprintf("broker %d is being decommissioned", b.ID)
		}
	}
	return ""
}

func anyGuardrail(c Cluster) string {
	if names := guardrail.Names(c.Image); len(names) > 0 {
		return "guardrail " + names[0] + " exists"
	}
	return ""
}

func topicExists(name string) func(Cluster) string {
	return func(c Cluster) string {
		if c.Image.TopicByName(name) != nil {
			return "topic " + name + " exists"
		}
		return ""
	}
}

// newGroupProtocols reports a possible use, because the metadata does not show the groups.
func newGroupProtocols(c Cluster) string {
	for _, name := range []string{image.FeatureGroupVersion, image.FeatureStreamsVersion} {
		if c.Image.FeatureLevel(name) > 0 && c.Image.TopicByName(kafka.OffsetsTopic) != nil {
			return name + " allows such groups"
		}
	}
	return ""
}

func anyACL(c Cluster) string {
	for range c.Image.ACLs() {
		return "the cluster has ACLs"
	}
	return ""
}

func changedVoters(c Cluster) string {
	if c.VotersChanged {
		return "a controller has been added or removed"
	}
	return ""
}

// levelAbove returns a test for levels above the given metadata.version and share.version.
func levelAbove(metadata image.MetadataVersion, share int16) func(Cluster) string {
	return func(c Cluster) string {
		if v := c.Image.MetadataVersion(); v > metadata {
			return image.FeatureMetadataVersion + " is " + v.String()
		}
		if level := c.Image.FeatureLevel(image.FeatureShareVersion); level > share {
			return fmt.Sprintf("%s is %d", image.FeatureShareVersion, level)
		}
		return ""
	}
}
