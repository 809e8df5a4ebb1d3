package downgrade

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/release"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol/mirror"
)

func TestFeaturesInUse(t *testing.T) {
	id := kafka.TopicID{1, 1}
	brokers := map[string]Broker{
		"kafka":   {Software: "apache-kafka-java", Features: image.SupportedFeatures()},
		"9c5ee7c": {Software: "kvorum", Features: []image.FeatureRange{{Name: image.FeatureShareVersion, MaxSupportedVersion: 1}}},
		"9e5e26f": {Software: "kvorum", Features: image.SupportedFeatures()},
		"current": {Software: "kvorum", Features: image.BrokerFeatures()},
	}
	tiered := &record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: "orders", Name: "remote.storage.enable", Value: new("true")}
	transactions := &record.TopicRecord{Name: kafka.TransactionsTopic, TopicID: kafka.TopicID{2}}
	mirrored := func(phase mirror.Phase) record.Record {
		return mirrorstate.Topics.Put(id, mirror.Topic{Mirror: "m", Phase: phase}).Record
	}
	for name, c := range map[string]struct {
		record       record.Record
		safe, marked release.Release
		rejected     []string
	}{
		"nothing":           {record: &record.NoOpRecord{}},
		"a tiered topic":    {record: tiered, safe: release.V090, marked: release.V090, rejected: []string{"9c5ee7c", "9e5e26f"}},
		"a mirror topic":    {record: mirrored(mirror.Mirroring), safe: release.V090, marked: release.V090, rejected: []string{"9c5ee7c", "9e5e26f", "kafka"}},
		"a promoted mirror": {record: mirrored(mirror.Promoted)},
		"a retention hold":  {record: retentionhold.Place(id, "orders", retentionhold.QuorumRecovery).Record, safe: release.V0100, marked: release.V0100},
		"transactions":      {record: transactions, safe: release.Second, rejected: []string{"9c5ee7c"}},
		"a feature level":   {record: &record.FeatureLevelRecord{Name: image.FeatureShareVersion, FeatureLevel: 2}, safe: release.Second},
	} {
		im, err := image.Fold(image.Empty(), 0, 1, 0, []record.Message{{Record: &record.TopicRecord{Name: "orders", TopicID: id}}, {Record: c.record}})
		if err != nil {
			t.Fatal(err)
		}
		cluster := Cluster{Image: im}
		for to := range release.Current + 1 {
			if found := Check(cluster, to); (found == nil) != (to >= c.safe) {
				t.Errorf("%s: a downgrade to %s has the obstacles %+v", name, to, found)
			}
		}
		if got, _ := Required(cluster); got != c.marked {
			t.Errorf("%s: the log directories require %s, want %s", name, got, c.marked)
		}
		for software, b := range brokers {
			if found := Excludes(cluster, b); (found != nil) != slices.Contains(c.rejected, software) {
				t.Errorf("%s: a broker of %s is excluded by %+v", name, software, found)
			}
		}
	}
}

func TestEveryRefusalCanBeEnforced(t *testing.T) {
	current, _ := Broker{Features: image.BrokerFeatures()}.release()
	for _, f := range features {
		if f.refusal&byController != 0 && current < f.since {
			t.Errorf("%s: the controller would reject this release; add a feature to its registration, and to Broker.release", f.name)
		}
		if f.refusal&byMark != 0 && f.since < release.V090 {
			t.Errorf("%s: every mark also stops %s", f.name, f.since)
		}
	}
}

func TestRestorableTieredTopicPreventsADowngrade(t *testing.T) {
	cluster := Cluster{Image: image.Empty(), DeletedTiered: "orders"}
	if required, _ := Required(cluster); required != release.V090 || Check(cluster, release.Second) == nil || Check(cluster, release.V090) != nil {
		t.Errorf("the log directories require %s, and the obstacles are %+v", required, Check(cluster, release.Second))
	}
}
