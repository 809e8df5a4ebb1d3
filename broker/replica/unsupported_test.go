package replica

import (
	"reflect"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

func (w *world) assignedDirectory(name string) kafka.DirectoryID {
	return w.ps.dirAssignments.someDirectories()[w.ps.known(tp(name, 0))]
}

func (w *world) wantRefused(name string) {
	w.t.Helper()
	p := w.ps.getOpen(tp(name, 0))
	wantCode(w.t, w.produce(ProduceOptions{Acks: 1}, name, 1).Err, errcode.KafkaStorageError)
	if _, fetches := p.NextFetch(); fetches || w.ps.fetchers.Follows(p) {
		w.t.Error("the replica still follows its leader")
	}
	if dir := w.assignedDirectory(name); dir != kafka.DirectoryLost {
		w.t.Errorf("reported directory %s, want the lost directory", dir)
	}
	if found := w.ps.SupportProblems(); len(found) != 1 || found[0].Kind != problem.UnsupportedPartition || !found[0].Fails() {
		w.t.Errorf("problems: %+v", found)
	}
}

func TestATieredTopicGetsNoLog(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("a"), topicConfig("a", "remote.storage.enable", "true"), partition("a", 0, other, self))
	w.wantRefused("a")
	if stored := w.dirs.All(); len(stored) != 0 {
		t.Errorf("logs were created: %v", stored)
	}
}

func TestAReplicaIsOfflineWhileItsTopicIsTiered(t *testing.T) {
	for _, leader := range []kafka.BrokerID{self, other} {
		w := newWorld(t)
		w.publish(topic("a"), partition("a", 0, self, other))
		w.mustProduce("a", 3)
		w.publish(elect("a", 0, leader))
		w.publish(topicConfig("a", "remote.storage.enable", "true"))
		w.wantRefused("a")
		if c := w.ps.known(tp("a", 0)).Log().Config(); c.Delete || c.Compact {
			t.Error("retention continues")
		}

		w.publish(topicConfig("a", "remote.storage.enable", "false"))
		p := w.ps.known(tp("a", 0))
		_, follows := p.NextFetch()
		if _, leads := p.LeaderEpoch(); leads != (leader == self) || follows == leads || w.assignedDirectory("a") != directory {
			t.Errorf("leader %d: leads %t, follows %t, directory %s", leader, leads, follows, w.assignedDirectory("a"))
		}

		w.publish(topicConfig("a", "remote.storage.enable", "true"))
		w.restart(w.image)
		w.wantRefused("a")
		if _, err := w.dirs.Get(tp("a", 0)); err == nil || !w.dirs.Unopened(tp("a", 0)) {
			t.Error("the log was opened")
		}
		w.publish(topicConfig("a", "remote.storage.enable", "false"))
		if end := w.ps.getOpen(tp("a", 0)).Log().LogEnd(); end != 3 || len(w.ps.SupportProblems()) != 0 {
			t.Errorf("the log ends at %d, problems %v", end, w.ps.SupportProblems())
		}
	}
}

func TestConfigsThatCannotBeAppliedAreReported(t *testing.T) {
	for _, c := range []struct {
		name, value   string
		deletes, warn bool
	}{
		{"cleanup.policy", "compact,archive", false, true},
		{"retention.ms", "30d", false, true},
		{"config.of.a.later.release", "true", true, true},
		{"compression.type", "brotli", true, true},
		{"message.format.version", "2.8-IV1", true, false},
		{"segment.bytes", "100000", true, false},
	} {
		w := newWorld(t)
		w.publish(topic("a"), topicConfig("a", c.name, c.value), partition("a", 0, self))
		w.mustProduce("a", 1)
		found := w.ps.SupportProblems()
		if deletes := w.ps.TopicConfig("a").Delete; deletes != c.deletes || (len(found) == 1 && !found[0].Fails()) != c.warn {
			t.Errorf("%s=%s: deletes %t, problems %+v", c.name, c.value, deletes, found)
		}
	}
}

// verdict is what a broker does with a topic config.
type verdict int

const (
	applied   verdict = iota // the config changes the replica's settings
	elsewhere                // another component implements the config
	harmless                 // the config is ignored, which does not affect results
	refused                  // the broker takes the replica offline
)

// topicVerdicts has a verdict and a value other than the default for every topic config.
var topicVerdicts = map[string]struct {
	verdict
	value string
}{
	"cleanup.policy":                  {applied, "compact"},
	"compression.gzip.level":          {applied, "2"},
	"compression.lz4.level":           {applied, "2"},
	"compression.type":                {applied, "gzip"},
	"compression.zstd.level":          {applied, "2"},
	"delete.retention.ms":             {applied, "1"},
	"file.delete.delay.ms":            {applied, "1"},
	"flush.messages":                  {applied, "2"},
	"flush.ms":                        {applied, "1"},
	"index.interval.bytes":            {applied, "1"},
	"internal.segment.bytes":          {applied, "100"},
	"kvorum.flush.before.ack":         {applied, "false"},
	"max.compaction.lag.ms":           {applied, "1"},
	"max.decompressed.message.bytes":  {applied, "1"},
	"max.message.bytes":               {applied, "1"},
	"message.timestamp.after.max.ms":  {applied, "1"},
	"message.timestamp.before.max.ms": {applied, "1"},
	"message.timestamp.type":          {applied, "LogAppendTime"},
	"min.cleanable.dirty.ratio":       {applied, "0.1"},
	"min.compaction.lag.ms":           {applied, "1"},
	"min.insync.replicas":             {applied, "2"},
	"retention.bytes":                 {applied, "1"},
	"retention.ms":                    {applied, "1"},
	"segment.bytes":                   {applied, "2000000"},
	"segment.index.bytes":             {applied, "100"},
	"segment.jitter.ms":               {applied, "1"},
	"segment.ms":                      {applied, "1"},

	"errors.deadletterqueue.group.enable":     {elsewhere, "true"}, // broker/shares.go
	"follower.replication.throttled.replicas": {elsewhere, "*"},    // throttle.go
	"leader.replication.throttled.replicas":   {elsewhere, "*"},    // throttle.go
	"unclean.leader.election.enable":          {elsewhere, "true"}, // the controllers
	"unclean.recovery.strategy":               {elsewhere, "None"}, // the controllers
	"kvorum.balancer.exclude":                 {elsewhere, "true"}, // the controllers
	"kvorum.balancer.leader.racks":            {elsewhere, "a"},    // the controllers

	"preallocate": {harmless, "true"},

	// The test applies these configs to a tiered topic.
	"local.retention.bytes":        {applied, "1"},
	"local.retention.ms":           {applied, "1"},
	"remote.copy.lag.bytes":        {applied, "1"},
	"remote.copy.lag.ms":           {applied, "1"},
	"remote.log.copy.disable":      {applied, "true"},
	"remote.log.delete.on.disable": {applied, "true"},

	"remote.storage.enable": {refused, "true"}, // if the broker has tiered storage disabled
}

func TestEveryTopicConfigHasAVerdict(t *testing.T) {
	keys := config.Keys(config.ScopeTopic)
	if len(keys) != len(topicVerdicts) {
		t.Errorf("the registry has %d topic configs, and %d have a verdict", len(keys), len(topicVerdicts))
	}
	for _, k := range keys {
		want, ok := topicVerdicts[k.Name]
		if !ok {
			t.Errorf("%s has no verdict: implement it, or guard it in config.CheckTopicSupport if ignoring it can lose data or change results", k.Name)
			continue
		}
		configs := map[string]string{}
		for _, codec := range []string{"gzip", "lz4", "zstd"} {
			if k.Name == "compression."+codec+".level" {
				configs["compression.type"] = codec
			}
		}
		var layers config.Layers
		if want.verdict == applied && (strings.HasPrefix(k.Name, "local.") || strings.HasPrefix(k.Name, "remote.")) {
			layers.Static, configs["remote.storage.enable"] = map[string]string{"remote.log.storage.system.enable": "true"}, "true"
			if k.Name == "remote.log.delete.on.disable" {
				configs["remote.storage.enable"] = "false"
			}
		}
		before := newSetting(layers, configs)
		configs[k.Name] = want.value
		after, got := newSetting(layers, configs), elsewhere
		switch {
		case after.log.TieringUnavailable:
			got = refused
		case !reflect.DeepEqual(before, after):
			got = applied
		case k.Effect == config.Ignored:
			got = harmless
		}
		if _, err := k.Parse(want.value); got != want.verdict || err != nil {
			t.Errorf("%s=%s has verdict %d, want %d (%v)", k.Name, want.value, got, want.verdict, err)
		}
	}
}

// The controllers finalize no feature level outside the ranges that a broker registers, and reject the registration if they
// already have. A broker therefore sees only these levels. Review its behavior at the new level before you raise one.
func TestEveryFeatureLevelHasAVerdict(t *testing.T) {
	implemented := map[string]int16{
		image.FeatureMetadataVersion:    int16(image.MV44IV2), // metadatalog/image
		image.FeatureKRaftVersion:       1,                    // broker/metadata follows voter changes
		image.FeatureELRVersion:         1,                    // the strict high watermark rule in core, and broker/incarnation
		image.FeatureGroupVersion:       1,                    // broker/coordinator/group/core/consumer
		image.FeatureTransactionVersion: 2,                    // broker/coordinator/txn/core
		image.FeatureShareVersion:       2,                    // broker/share, including dead-letter queues
		image.FeatureStreamsVersion:     1,                    // broker/coordinator/group/core/streams
	}
	for _, f := range image.SupportedFeatures() {
		if level, ok := implemented[f.Name]; !ok || f.MaxSupportedVersion > level {
			t.Errorf("brokers register %s up to level %d, and only level %d has been reviewed", f.Name, f.MaxSupportedVersion, level)
		}
	}
}
