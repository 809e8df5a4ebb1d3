package broker

import (
	"slices"
	"testing"

	"kvorum/broker/metadata"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

// TestFeaturesKRaftVersion checks that ApiVersions reports kraft.version once it is known, although it is not part of any image.
func TestFeaturesKRaftVersion(t *testing.T) {
	level := int16(0)
	b := &Broker{visible: metadata.NewVisible(), cfg: Config{KRaftVersion: func() int16 { return level }}}
	want := protocol.FinalizedFeature{Name: image.FeatureKRaftVersion, Level: 1}
	if slices.Contains(b.Features().Finalized, want) {
		t.Error("kraft.version is reported before it is known")
	}
	level = 1
	if got := b.Features().Finalized; !slices.Contains(got, want) {
		t.Errorf("got finalized features %v, want them to include %v", got, want)
	}
}
