package downgrade

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/release"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/protocol/mirror"
)

var brokers = map[string]Broker{
	"kafka":   {Software: "apache-kafka-java", Features: image.SupportedFeatures()},
	"9e5e26f": {Software: "kvorum", Features: image.SupportedFeatures()},
	"0.9.0":   {Software: "kvorum", Features: append(image.SupportedFeatures(), image.FeatureRange{Name: image.FeatureMirror})},
	"current": {Software: "kvorum", Features: image.BrokerFeatures()},
}

func TestOnlyKvorumBrokersBeforeTheOldestReleaseAreUnsupported(t *testing.T) {
	for name, b := range brokers {
		if want := name == "9e5e26f" || name == "0.9.0"; b.Unsupported() != want {
			t.Errorf("%s: unsupported is %t, want %t", name, !want, want)
		}
	}
}

func TestMirrorTopicExcludesApacheKafkaUntilItIsPromoted(t *testing.T) {
	id := kafka.TopicID{1, 1}
	for phase, excluded := range map[mirror.Phase]bool{mirror.Mirroring: true, mirror.Promoted: false} {
		im, err := image.Fold(image.Empty(), 0, 1, 0, []record.Message{
			{Record: &record.TopicRecord{Name: "orders", TopicID: id}}, mirrorstate.Topics.Put(id, mirror.Topic{Mirror: "m", Phase: phase}),
		})
		if err != nil {
			t.Fatal(err)
		}
		cluster := Cluster{Image: im}
		if found := Excludes(cluster, brokers["kafka"]); (found != nil) != excluded {
			t.Errorf("%s: Apache Kafka is excluded by %+v", phase, found)
		}
		if Check(cluster, release.Current) != nil || Excludes(cluster, brokers["current"]) != nil {
			t.Errorf("%s: a supported release is refused", phase)
		}
	}
}

func TestNewFeatureRefusesEarlierReleasesWhileItIsInUse(t *testing.T) {
	table := features
	t.Cleanup(func() { features = table })
	for _, use := range []string{"", "a topic uses it"} {
		features = []feature{{name: "new", since: release.Current, refusal: byMark | byController, inUse: func(Cluster) string { return use }}}
		if (Check(Cluster{}, release.Oldest) == nil) != (use == "") || Check(Cluster{}, release.Current) != nil {
			t.Errorf("%q: a downgrade has the obstacles %+v", use, Check(Cluster{}, release.Oldest))
		}
		if (Excludes(Cluster{}, Broker{Features: image.BrokerFeatures()}) == nil) != (use == "") || Excludes(Cluster{}, brokers["kafka"]) != nil {
			t.Errorf("%q: the controller must reject only kvorum's brokers, and only while the feature is in use", use)
		}
	}
}

func TestManifestsPreventADowngradeButNotARollingUpgrade(t *testing.T) {
	cluster := Cluster{Image: image.Empty()}
	if found := Check(cluster, release.V0100); len(found) != 1 || !found[0].Refused {
		t.Errorf("a downgrade has the obstacles %+v, want the manifests", found)
	}
	if found := Excludes(cluster, Broker{Software: "kvorum", Features: []image.FeatureRange{{Name: image.FeatureProducerReset}}}); found != nil {
		t.Errorf("a broker that awaits its upgrade is excluded by %+v", found)
	}
}

func TestEveryRefusalCanBeEnforced(t *testing.T) {
	current, _ := Broker{Features: image.BrokerFeatures()}.release()
	for _, f := range features {
		if f.refusal&byController != 0 && current < f.since {
			t.Errorf("%s: the controller would reject this release; add a feature to its registration, and to Broker.release", f.name)
		}
	}
}
