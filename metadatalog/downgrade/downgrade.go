package downgrade

import (
	"slices"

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

// Required returns the oldest release that may open a broker's log directories, and the features that require it.
func Required(c Cluster) (release.Release, []Obstacle) {
	for r := release.Current; r > release.First; r-- {
		if found := obstacles(c, func(f *feature) bool { return f.since == r && f.refusal&byMark != 0 }); found != nil {
			return r, found
		}
	}
	return release.First, nil
}

// Broker is what the controller knows about a broker that registers.
type Broker struct {
	// Software is the name that the broker sent in ApiVersions. Releases before 0.9.0 differ from Apache Kafka in nothing else.
	Software string
	Features []image.FeatureRange
}

// release returns the oldest release that registers like the broker, or false if the broker does not run kvorum. A row with byController needs a
// release that registers with a feature of its own.
func (b Broker) release() (_ release.Release, kvorum bool) {
	supportsDeadLetters := func(f image.FeatureRange) bool {
		return f.Name == image.FeatureShareVersion && f.MaxSupportedVersion >= 2
	}
	switch {
	case image.HasFeature(b.Features, image.FeatureProducerReset):
		return release.V0100, true
	case image.HasFeature(b.Features, image.FeatureMirror):
		return release.V090, true
	case b.Software != "kvorum":
		return release.First, false
	case slices.ContainsFunc(b.Features, supportsDeadLetters):
		return release.Second, true
	}
	return release.First, true
}

// Excludes returns the features because of which a broker must not register.
func Excludes(c Cluster, b Broker) []Obstacle {
	runs, kvorum := b.release()
	return obstacles(c, func(f *feature) bool {
		return runs < f.since && f.refusal&byController != 0 && (kvorum || f.refusal&alsoKafka != 0)
	})
}
