package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/downgrade"
	"kvorum/metadatalog/image"
)

// unsupportedRelease reports whether the calling broker, which has these features, runs a release that cannot be in a cluster with this one. The stored
// registration of a stopped broker is never judged, so that a cluster can be upgraded with a full stop.
func unsupportedRelease(in Input, features []image.FeatureRange) bool {
	return downgrade.Broker{Software: in.Caller.Software, Features: features}.Unsupported()
}

// RegistersUnsupportedRelease reports whether a registration comes from a release that cannot be in a cluster with this one.
func RegistersUnsupportedRelease(in Input, req *kmsg.BrokerRegistrationRequest) bool {
	return unsupportedRelease(in, brokerFeatures(req.Features))
}

// FeatureThatExcludes returns a feature in use that a registering broker lacks, and whose data the broker would damage. It returns nil if there is none.
func FeatureThatExcludes(in Input, req *kmsg.BrokerRegistrationRequest) *downgrade.Obstacle {
	cluster := downgrade.Cluster{Image: in.Image, Mirrors: in.mirrorCache()}
	if found := downgrade.Excludes(cluster, downgrade.Broker{Software: in.Caller.Software, Features: brokerFeatures(req.Features)}); found != nil {
		return &found[0]
	}
	return nil
}
