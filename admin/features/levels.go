package features

import (
	"kvorum/metadatalog/image"
)

// metadataVersionNotes describes the metadata.version levels that have a user-visible effect.
var metadataVersionNotes = map[image.MetadataVersion]string{
	image.MV34IV0: "migration of brokers from ZooKeeper",
	9:             "tiered storage",
	10:            "broker epochs that distinguish a restarted replica from its previous run",
	image.MV35IV2: "SCRAM credentials",
	image.MV36IV1: "metadata transactions, which make large changes atomic",
	image.MV36IV2: "delegation tokens",
	image.MV37IV0: "controller registration, so feature levels are also checked against controllers",
	image.MV37IV2: "JBOD: a broker survives the failure of one of its log directories",
	19:            "responses that tell clients the new partition leader",
	image.MV40IV1: "metadata for eligible leader replicas (ELR)",
	25:            "asynchronous offset lookup by timestamp in tiered storage",
	image.MV43IV0: "cordoned log directories, which receive no new partitions",
	image.MV44IV1: "ACLs for address ranges, such as 10.0.0.0/8",
	image.MV44IV2: "unregistering removed controllers",
}

// featureNotes describes the levels of the other features, starting at level 1.
var featureNotes = map[string][]string{
	image.FeatureKRaftVersion: {"adding and removing controllers"},
	image.FeatureTransactionVersion: {
		"extensible transaction state records", "protection against hanging transactions caused by late requests",
	},
	image.FeatureGroupVersion:   {"consumer groups with broker-side partition assignment (group.protocol=consumer)"},
	image.FeatureELRVersion:     {"eligible leader replicas (ELR): safe leader candidates when the ISR is below min.insync.replicas"},
	image.FeatureShareVersion:   {"share groups: consumers that share partitions like a queue", "dead-letter queues for share groups"},
	image.FeatureStreamsVersion: {"Kafka Streams groups with broker-side task assignment (group.protocol=streams)"},
}

// levelsAbove describes the levels of a feature above level that this release knows.
func levelsAbove(feature string, level int16) (news []LevelNews) {
	if feature == image.FeatureMetadataVersion {
		for v := image.MetadataVersion(level) + 1; v <= image.MaxMetadataVersion; v++ {
			forGood := v.Loses(v - 1)
			if text := metadataVersionNotes[v]; text != "" || forGood {
				news = append(news, LevelNews{LevelOf(feature, int16(v)), text, forGood})
			}
		}
		return news
	}
	for i, text := range featureNotes[feature] {
		if number := int16(i + 1); number > level {
			news = append(news, LevelNews{LevelOf(feature, number), text, feature == image.FeatureKRaftVersion})
		}
	}
	return news
}
