// Package downgrade has the table of the features that earlier releases or Apache Kafka lack, and decides from the metadata which of them are in use.
// The controller rejects the registration of a broker that would damage data, and `kvorum cluster features check-downgrade` reports that beforehand.
//
// A feature that an earlier release cannot handle needs one row here. A new format of the log directories also needs the marks in
// docs/internals/formats/required-release.md.
//
//kvorum:pure
package downgrade

import (
	"kvorum/internal/release"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
)

// Cluster is the state from which the use of features is decided.
type Cluster struct {
	Image *image.Image
	// Mirrors may be nil.
	Mirrors *mirrorstate.Cache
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
)

type feature struct {
	name string
	// since is the first supported release with the feature.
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
		name: "mirrors", since: release.Oldest, refusal: byController | alsoKafka, inUse: mirrorTopic,
		effect: "accepts writes to mirror topics",
		remedy: "promote or fail over every mirror in `kvorum mirror list`",
	},
	{
		name: "log manifests", since: release.Current, refusal: byMark,
		inUse:  func(Cluster) string { return "every broker converts its log directories when it first starts" },
		effect: "changes the logs without their manifests",
		remedy: "none in place; one broker-only node at a time can start the earlier release on empty log directories, and fetch its replicas again",
	},
}

func mirrorTopic(c Cluster) string {
	if name := c.Mirrors.Read(c.Image).ReadOnlyTopic(c.Image); name != "" {
		return "topic " + name + " is mirrored"
	}
	return ""
}
