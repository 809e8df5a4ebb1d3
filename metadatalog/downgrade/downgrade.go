package downgrade

import (
	"kvorum/internal/release"
	"kvorum/metadatalog/image"
)

// Obstacle is a feature that is in use, and that a release lacks.
type Obstacle struct {
	Feature string `json:"feature"`
	// InUse is an example of the feature's use.
	InUse string `json:"in_use"`
	// Effect is what the release would do, and Remedy is how to stop using the feature.
	Effect string `json:"effect"`
	Remedy string `json:"remedy"`
	// Refused is true if a node of the release is kept from serving the cluster.
	Refused bool `json:"refused"`
}

func obstacles(c Cluster, selected func(*feature) bool) (found []Obstacle) {
	for i := range features {
		if f := &features[i]; selected(f) {
			if use := f.inUse(c); use != "" {
				found = append(found, Obstacle{Feature: f.name, InUse: use, Effect: f.effect, Remedy: f.remedy, Refused: f.refusal != 0})
			}
		}
	}
	return found
}

// Check returns what makes a downgrade to a release unsafe.
func Check(c Cluster, to release.Release) []Obstacle {
	return obstacles(c, func(f *feature) bool { return to < f.since })
}

// Broker is what the controller knows about a broker that registers.
type Broker struct {
	// Software is the name that the broker sent in ApiVersions. The first releases of kvorum differ from Apache Kafka in nothing else.
	Software string
	Features []image.FeatureRange
}

// release returns the oldest release that registers like the broker, and whether the broker runs kvorum at all. A row with byController
// needs a release that registers with a feature of its own.
func (b Broker) release() (_ release.Release, kvorum bool) {
	if image.HasFeature(b.Features, image.FeatureProducerReset) {
		return release.V0100, true
	}
	return release.Unsupported, b.Software == "kvorum"
}

// Unsupported reports whether the broker runs a release of kvorum that cannot be in a cluster with this one.
func (b Broker) Unsupported() bool {
	runs, kvorum := b.release()
	return kvorum && runs == release.Unsupported
}

// Excludes returns the features because of which a broker must not register.
func Excludes(c Cluster, b Broker) []Obstacle {
	runs, kvorum := b.release()
	return obstacles(c, func(f *feature) bool {
		return runs < f.since && f.refusal&byController != 0 && (kvorum || f.refusal&alsoKafka != 0)
	})
}
