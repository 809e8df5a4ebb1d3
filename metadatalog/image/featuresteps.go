package image

// FeatureStep is a level of a feature other than metadata.version.
type FeatureStep struct {
	Name  string
	Level int16
	// From is the metadata.version from which new Apache Kafka clusters enable this level by default.
	From MetadataVersion
	// Needs is the minimum metadata.version that the level requires.
	Needs MetadataVersion
}

// featureSteps lists all levels above 0 in Apache Kafka 4.4 (the enums in Feature.java), in the order in which its tools list the features.
var featureSteps = []FeatureStep{
	{FeatureKRaftVersion, 1, MV39IV0, 0},
	{FeatureTransactionVersion, 1, 24, 0},
	{FeatureTransactionVersion, 2, 24, 0},
	{FeatureGroupVersion, 1, 22, 0},
	{FeatureELRVersion, 1, 26, MV40IV1},
	{FeatureShareVersion, 1, 28, 0},
	{FeatureShareVersion, 2, 31, 0},
	{FeatureStreamsVersion, 1, 29, 0},
}

// FeatureSteps returns all feature levels above 0.
func FeatureSteps() []FeatureStep { return append([]FeatureStep(nil), featureSteps...) }

// KafkaFeatures returns the default feature levels of a new Apache Kafka cluster at a metadata.version, in the order used by its tools. A disabled
// feature has level 0.
func KafkaFeatures(at MetadataVersion) []FeatureStep {
	var out []FeatureStep
	for _, s := range featureSteps {
		if s.From > at {
			s.Level = 0
		}
		last := len(out) - 1
		switch {
		case last < 0 || out[last].Name != s.Name:
			out = append(out, s)
		case s.Level > 0:
			out[last] = s
		}
	}
	return out
}

// lossyLevels lists the metadata.version levels that changed the contents of records.
var lossyLevels = [...]MetadataVersion{1, 3, 5, 6, 7, 8, 11, 13, 14, 15, 17, 23, 30, 32, 33}

// Loses reports whether downgrading from v to the given level would lose metadata (MetadataVersion.checkIfMetadataChanged).
func (v MetadataVersion) Loses(to MetadataVersion) bool {
	for _, l := range lossyLevels {
		if to < l && l <= v {
			return true
		}
	}
	return false
}
