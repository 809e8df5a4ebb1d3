package core

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

func equal(t *testing.T, what string, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("%s: got %s, want %s", what, text, want)
	}
}

func kinds(f *Findings) (all []mirror.FindingKind) {
	for _, finding := range f.List() {
		all = append(all, finding.Kind)
	}
	return all
}

func sourceTopic(name string, id byte, partitions int) SourceTopic {
	return SourceTopic{Name: name, ID: kafka.TopicID{id}, Leaders: make([]kafka.Endpoint, partitions)}
}

func destination() Destination {
	local := func(id, sourceID byte, phase mirror.Phase) LocalTopic {
		return LocalTopic{Topic: mirror.Topic{SourceID: kafka.TopicID{sourceID}, Phase: phase}, ID: kafka.TopicID{id}, Partitions: 2}
	}
	return Destination{
		Topics: map[string]LocalTopic{
			"with-id": local(1, 7, mirror.Mirroring), "without-id": local(2, 0, mirror.Mirroring), "promoted": local(3, 7, mirror.Promoted),
		},
		Exists:  func(name string) bool { return name == "taken" },
		Selects: func(name string) bool { return name != "with-id" && name != "unselected" },
	}
}

// discover returns what Discover does with one topic.
func discover(deleted Deletions, d Destination, topic SourceTopic) string {
	var findings Findings
	found := deleted.Discover([]SourceTopic{topic}, d, &findings)
	return strings.Repeat("new", len(found.New)) + strings.Repeat("followed", len(found.Followed)) + strings.Trim(fmt.Sprint(kinds(&findings)), "[]")
}

func TestDiscover(t *testing.T) {
	for name, c := range map[string]struct {
		topic SourceTopic
		want  string
	}{
		"selected":                       {sourceTopic("orders", 1, 1), "new"},
		"unselected":                     {sourceTopic("unselected", 1, 1), ""},
		"internal":                       {sourceTopic("__consumer_offsets", 1, 1), ""},
		"internal to a managed service":  {sourceTopic("__amazon_msk_canary", 1, 1), ""},
		"being created":                  {sourceTopic("orders", 1, 0), ""},
		"conflict":                       {sourceTopic("taken", 1, 1), "topic-exists"},
		"mirrored but no longer matched": {sourceTopic("with-id", 7, 2), "followed"},
		"promoted":                       {sourceTopic("promoted", 8, 5), ""},
		"another ID":                     {sourceTopic("with-id", 8, 2), "source-recreated"},
		"the source gains IDs":           {sourceTopic("without-id", 8, 2), "followed"},
		"fewer partitions":               {sourceTopic("without-id", 0, 1), "source-recreated"},
		"deleted":                        {SourceTopic{Name: "with-id", Error: errcode.UnknownTopicOrPartition}, "source-deleted"},
		"hidden":                         {SourceTopic{Name: "with-id", Error: errcode.TopicAuthorizationFailed}, "missing-permission"},
		"named but not yet created":      {SourceTopic{Name: "orders", Error: errcode.UnknownTopicOrPartition}, ""},
	} {
		equal(t, name, discover(Deletions{}, destination(), c.topic), c.want)
	}
}

func TestTopicWithoutIDIsRecreatedIfItWasMissing(t *testing.T) {
	deleted, d, topic := Deletions{}, destination(), sourceTopic("without-id", 0, 2)
	discover(deleted, d, SourceTopic{Name: topic.Name, Error: errcode.UnknownTopicOrPartition})
	equal(t, "after it reappears", discover(deleted, d, topic), "source-recreated")
	resumed := d.Topics[topic.Name]
	resumed.Attempt++
	d.Topics[topic.Name] = resumed
	equal(t, "after a resume", discover(deleted, d, topic), "followed")
}

func TestNamesInPatterns(t *testing.T) {
	equal(t, "names", Named(`(?:a|b\.v1)|c.*|a|excluded|`, func(name string) bool { return name != "excluded" }), "[a b.v1]")
	equal(t, "probe", ProbeGroup(`app\..*`), "app.kvorum-mirror-preflight")
}

func TestFrequentFindingsDoNotHideRareOnes(t *testing.T) {
	var findings Findings
	for i := range 2 * MaxFindings {
		findings.Add(mirror.ConfigPending, fmt.Sprint(i), "frequent")
	}
	findings.Add(mirror.TopicExists, "t", "rare")
	all := findings.List()
	if len(all) > MaxFindings {
		t.Errorf("got %d findings", len(all))
	}
	equal(t, "last findings", all[len(all)-2:],
		"[{topic-exists t rare} {limit-exceeded  1501 more findings are not listed. Resolve the listed findings to see them.}]")
}

func TestMeasure(t *testing.T) {
	first, second := kafka.TopicPartition{Topic: "t"}, kafka.TopicPartition{Topic: "t", Partition: 1}
	e := Extents{
		Starts: map[kafka.TopicPartition]kafka.Offset{first: 10, second: 0}, Ends: map[kafka.TopicPartition]kafka.Offset{first: 60, second: 50},
		Sizes: map[kafka.TopicPartition]int64{first: 300, second: 200},
	}
	measure := func(partitions int, tiered bool, s Sample) []any {
		m := Measure(sourceTopic("t", 1, partitions), e, tiered, s, &Findings{})
		return []any{m.Records, m.Bytes, m.Estimated}
	}
	equal(t, "exact", measure(2, false, Sample{Bytes: 100, Offsets: 5}), "[100 500 false]")
	equal(t, "tiered", measure(2, true, Sample{Bytes: 100, Offsets: 5}), "[100 2000 true]")
	equal(t, "tiered without a sample", measure(2, true, Sample{}), "[100 -1 false]")
	equal(t, "an offline partition", measure(3, false, Sample{Bytes: 100, Offsets: 5}), "[100 -1 false]")
}

func TestSplitReportsLimitsTopicsAndPartitions(t *testing.T) {
	var topics []mirror.SourceTopic
	for _, partitions := range []int{1500, 500, 1, 20_000} {
		topics = append(topics, mirror.SourceTopic{Partitions: partitions})
	}
	for range mirror.MaxReported + 3 {
		topics = append(topics, mirror.SourceTopic{Partitions: 1})
	}
	var sizes []int
	for _, request := range SplitReports(topics) {
		sizes = append(sizes, len(request))
	}
	equal(t, "topics per request", sizes, "[2 1 1 500 3]")
}
