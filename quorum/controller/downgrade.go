package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/downgrade"
)

// FeatureThatExcludes returns a feature in use that a registering broker lacks, and whose data the broker would damage. It returns nil if there is none.
func FeatureThatExcludes(in Input, req *kmsg.BrokerRegistrationRequest) *downgrade.Obstacle {
	cluster := downgrade.Cluster{Image: in.Image, Mirrors: in.mirrorCache()}
	if found := downgrade.Excludes(cluster, downgrade.Broker{Software: in.Caller.Software, Features: brokerFeatures(req.Features)}); found != nil {
		return &found[0]
	}
	return nil
}
