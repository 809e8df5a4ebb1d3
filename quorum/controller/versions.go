package controller

import (
	"slices"

	"kvorum/metadatalog/image"
)

// DefaultFeatures returns the feature levels, other than metadata.version, that a new cluster is formatted with at the given metadata.version. They
// are Apache Kafka's defaults, capped at the levels that kvorum brokers support. They exclude kraft.version, which is stored in a control record.
func DefaultFeatures(level image.MetadataVersion) map[string]int16 {
	out, supported := map[string]int16{}, image.SupportedFeatures()
	for _, f := range image.KafkaFeatures(level) {
		i := slices.IndexFunc(supported, func(r image.FeatureRange) bool { return r.Name == f.Name })
		if f.Level = min(f.Level, supported[i].MaxSupportedVersion); f.Level > 0 && f.Name != image.FeatureKRaftVersion {
			out[f.Name] = f.Level
		}
	}
	return out
}
