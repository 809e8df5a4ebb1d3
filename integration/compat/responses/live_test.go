//go:build processes

package responses

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/protocol"
)

// liveDifferences lists every API, feature and config that kvorum describes differently from Apache Kafka 4.4.0, as a path.Match pattern with the
// reason. The test fails for a difference that is not listed, and for a pattern that matches no difference.
var liveDifferences = map[string]string{
	"broker API *Telemetry*":                      "Apache Kafka serves client telemetry only with a metrics receiver plugin",
	"controller API Vote":                         "kvorum controllers replicate over their own Raft transport",
	"controller API *QuorumEpoch":                 "kvorum controllers replicate over their own Raft transport",
	"controller API DescribeLogDirs":              "kvorum controllers report their disk usage",
	"controller API DescribeDelegationToken":      "Apache Kafka's controllers advertise it but have no handler for it; brokers serve it",
	"controller API DescribeUserScramCredentials": "Apache Kafka's controllers advertise it but have no handler for it; brokers serve it",
	"* config *flush*.messages":                   "kvorum flushes every record by default",
	"* config kvorum.*":                           "kvorum's own configs",
	"* config super.users":                        "the authorizer is built in, whereas Apache Kafka lists a plugin's configs only if they are set",
	"* config allow.everyone.if.no.acl.found":     "the authorizer is built in, whereas Apache Kafka lists a plugin's configs only if they are set",
}

// TestAPIsAndConfigsMatchLiveApacheKafka compares the complete ApiVersions and DescribeConfigs responses of two running nodes, except for the
// documentation of configs. Values are set in unusual spellings to check that both nodes normalize them in the same places.
func TestAPIsAndConfigsMatchLiveApacheKafka(t *testing.T) {
	ctx, kit := t.Context(), peer.Require(t, peer.V44)
	s := scenario{directories: 1, run: (*recorder).apisAndConfigs, properties: map[string]string{
		"auto.create.topics.enable": "FALSE", "num.partitions": "+02", "log.cleaner.min.cleanable.ratio": ".40", "log.initial.task.delay.ms": "030000",
		"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4",
	}}
	want := parseTranscript(s.record(ctx, t, func(p map[string]string) *cluster.Single {
		return cluster.FormatSingleApache(ctx, t, kit, kit.StartDriver(t), p)
	}))
	got := parseTranscript(s.record(ctx, t, func(p map[string]string) *cluster.Single { return cluster.FormatSingleKvorum(ctx, t, p) }))
	all, unused := maps.Clone(want), maps.Clone(liveDifferences)
	maps.Copy(all, got)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if got[name] == want[name] {
			continue
		}
		listed := false
		for pattern := range liveDifferences {
			if ok, _ := path.Match(pattern, name); ok { // an invalid pattern is reported as unused
				listed = true
				delete(unused, pattern)
			}
		}
		if !listed {
			t.Errorf("%s\n%s", name, difference(want[name], got[name]))
		}
	}
	for pattern := range unused {
		t.Errorf("%s no longer differs: remove it from liveDifferences", pattern)
	}
	t.Logf("compared %d APIs, features and configs", len(all))
}

func (a *recorder) apisAndConfigs() {
	a.createTopics("t")
	a.apis("broker")
	resources := []struct {
		title   string
		kind    kmsg.ConfigResourceType
		name    string
		changes []string
	}{
		{"cluster", kmsg.ConfigResourceTypeBroker, "", []string{"log.retention.bytes", "+0100", "max.decompressed.message.bytes", " 5000 "}},
		{"broker", kmsg.ConfigResourceTypeBroker, "1", []string{
			"log.cleanup.policy", "compact , delete", "log.cleaner.io.max.bytes.per.second", "1e8", "leader.replication.throttled.rate", "0100",
			"listener.name.plaintext.max.connections", "0100", "group.share.assignment.interval.ms", "0500",
		}},
		{"topic", kmsg.ConfigResourceTypeTopic, "t", []string{
			"cleanup.policy", "delete, compact,delete", "preallocate", "True", "min.cleanable.dirty.ratio", "1", "retention.ms", " 01000",
			"compression.type", " lz4", "internal.segment.bytes", "02000", "remote.copy.lag.ms", "5",
		}},
		{"group", kmsg.ConfigResourceTypeGroupConfig, "g", []string{
			"consumer.session.timeout.ms", "050000", "share.renew.acknowledge.enable", "FALSE", "streams.num.warmup.replicas", "03",
			"streams.assignor.name", "sticky",
		}},
		{"subscription", kmsg.ConfigResourceTypeClientMetrics, "s", []string{"interval.ms", "01000", "metrics", "a. , b."}},
	}
	for _, r := range resources {
		a.eachConfig("default "+r.title, r.kind, r.name)
	}
	for _, r := range resources {
		a.setConfigs(r.kind, r.name, r.changes...)
		a.eachConfig("changed "+r.title, r.kind, r.name)
	}
	a.as("")
	a.address = a.controller
	a.apis("controller")
	a.eachConfig("controller", kmsg.ConfigResourceTypeBroker, "1")
}

// apis records each API and feature of a listener under its own title.
func (a *recorder) apis(listener string) {
	resp := a.request(4, func() kmsg.Request { return versions() }).(*kmsg.ApiVersionsResponse)
	if resp.ErrorCode != 0 {
		a.Fatalf("ApiVersions on the %s listener: error %d", listener, resp.ErrorCode)
	}
	for _, api := range resp.ApiKeys {
		a.noteFields(fmt.Sprintf("%s API %s", listener, protocol.Key(api.ApiKey)), &api)
	}
	for _, f := range resp.SupportedFeatures {
		a.noteFields(listener+" supported feature "+f.Name, &f)
	}
	for _, f := range resp.FinalizedFeatures {
		a.noteFields(listener+" finalized feature "+f.Name, &f)
	}
}

// eachConfig records each config of a resource under its own title.
func (a *recorder) eachConfig(title string, kind kmsg.ConfigResourceType, name string) {
	r := a.request(4, allConfigs(kind, name)).(*kmsg.DescribeConfigsResponse).Resources[0]
	if r.ErrorCode != 0 {
		a.Fatalf("DescribeConfigs of the %s: error %d", title, r.ErrorCode)
	}
	for _, c := range r.Configs {
		a.noteFields(title+" config "+c.Name, &c)
	}
}

func (a *recorder) noteFields(title string, v any) {
	a.note(title, strings.Split(strings.TrimSpace(dump(v, a.hidden)), "\n"))
}
