package changetext

import (
	"slices"
	"strconv"
	"testing"

	"kvorum/console/widget"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

type encoded struct{ name, json string }

func (e encoded) Name() string { return e.name }
func (e encoded) JSON() string { return e.json }

// jsonOf encodes a record as package admin does, at a version that has all of its fields.
func jsonOf(r record.Record, hidden ...string) Record {
	return encoded{r.RecordName(), string(record.Message{Record: r, Version: 9}.AppendJSON(nil, hidden...))}
}

func brokers(ids ...kafka.BrokerID) []kafka.BrokerID { return append([]kafka.BrokerID{}, ids...) }

func change(c record.PartitionChangeRecord) Record {
	if c.Leader == 0 {
		c.Leader = unknownLeader
	}
	if c.LeaderRecoveryState == 0 {
		c.LeaderRecoveryState = -1
	}
	return jsonOf(&c)
}

// TestHistoryDescribesEveryRecordType replays one story, so each row sees the values of the rows above it.
func TestHistoryDescribesEveryRecordType(t *testing.T) {
	const retention, key, p3 = "/configs/topic/orders/retention.ms", "/configs/broker/1/ssl.key.password", "/topics/orders/3"
	const quota, scram = "/quotas/user=a%2Fb/producer_byte_rate", "/scram/SCRAM-SHA-512:anna"
	config := func(value *string, hidden ...string) Record {
		return jsonOf(&record.ConfigRecord{Value: value}, hidden...)
	}
	at := []record.Endpoint{{Host: "::1", Port: 9092}}
	h := NewHistory("/", widget.ConfigValue)
	h.Seed(retention, "604800000")
	for _, c := range []struct {
		path   string
		record Record
		want   string
	}{
		{retention, config(new("86400000")), "retention.ms: 7 d → 1 d (topic orders)"},
		{retention, config(new("86400001")), "retention.ms: 86400000 → 86400001 (topic orders)"},
		{retention, config(nil), "retention.ms removed, was 1 d (topic orders)"},
		{retention, config(new("-1")), "retention.ms set to unlimited (topic orders)"},
		{"/configs/broker/<default>/min.insync.replicas", config(new("2")), "min.insync.replicas set to 2 (broker default)"},
		{key, config(new("first"), "value"), "ssl.key.password set, value hidden (broker 1)"},
		{key, config(new("second"), "value"), "ssl.key.password changed, value hidden (broker 1)"},
		{key, config(nil), "ssl.key.password removed (broker 1)"},
		{p3, jsonOf(&record.PartitionRecord{Replicas: brokers(1, 2), ISR: brokers(1, 2), Leader: 1}), "orders-3 created with replicas 1,2"},
		{p3, change(record.PartitionChangeRecord{Leader: 2}), "orders-3: leader 1 → 2"},
		{p3, change(record.PartitionChangeRecord{Replicas: brokers(3, 2, 1), AddingReplicas: brokers(3), RemovingReplicas: brokers(1)}),
			"orders-3: reassignment started (adding 3, removing 1); replicas 1,2 → 3,2,1"},
		{p3, change(record.PartitionChangeRecord{Replicas: brokers(3, 2), ISR: brokers(2, 3), AddingReplicas: brokers(), RemovingReplicas: brokers()}),
			"orders-3: reassignment completed; replicas 3,2,1 → 3,2; ISR 1,2 → 2,3"},
		{p3, change(record.PartitionChangeRecord{Replicas: brokers(3, 2, 4), AddingReplicas: brokers(4)}),
			"orders-3: reassignment started (adding 4, removing none); replicas 3,2 → 3,2,4"},
		{p3, change(record.PartitionChangeRecord{Replicas: brokers(3, 2), AddingReplicas: brokers()}), "orders-3: reassignment canceled; replicas 3,2,4 → 3,2"},
		{p3, change(record.PartitionChangeRecord{Leader: -1, ISR: brokers(), EligibleLeaderReplicas: brokers(2)}),
			"orders-3: leader 2 → none; ISR 2,3 → none; ELR none → 2"},
		{p3, change(record.PartitionChangeRecord{Leader: 3, LeaderRecoveryState: 1}), "orders-3: leader none → 3; unclean election"},
		{p3, change(record.PartitionChangeRecord{Directories: []kafka.UUID{{1}}}), "orders-3: log directory assignment changed"},
		{"/topics/unseen/0", change(record.PartitionChangeRecord{Leader: 2}), "unseen-0: leader now 2"},
		{"/topics/orders", jsonOf(&record.RemoveTopicRecord{}), "Topic orders deleted"},
		{retention, config(new("1000")), "retention.ms set to 1 s (topic orders)"},
		{quota, jsonOf(&record.ClientQuotaRecord{Value: 2 << 20}), "producer_byte_rate set to 2 MiB/s (quota of user=a/b)"},
		{quota, jsonOf(&record.ClientQuotaRecord{Remove: true}), "producer_byte_rate removed, was 2 MiB/s (quota of user=a/b)"},
		{"/features/group.version", jsonOf(&record.FeatureLevelRecord{FeatureLevel: 1}), "Feature group.version set to 1"},
		{"/acls/x", jsonOf(&record.AccessControlEntryRecord{ResourceType: 2, ResourceName: "ord", PatternType: 4, Principal: "User:bob", Host: "10.0.0.1",
			Operation: 3, PermissionType: 2}), "ACL created: DENY User:bob READ on topic:ord* from 10.0.0.1"},
		{"/acls/x", jsonOf(&record.RemoveAccessControlEntryRecord{}), "ACL deleted: DENY User:bob READ on topic:ord* from 10.0.0.1"},
		{"/acls/y", jsonOf(&record.RemoveAccessControlEntryRecord{}), "ACL y deleted"},
		{scram, jsonOf(&record.UserScramCredentialRecord{Salt: []byte("salt")}), "User anna: SCRAM-SHA-512 credential created"},
		{scram, jsonOf(&record.UserScramCredentialRecord{}), "User anna: SCRAM-SHA-512 credential changed"},
		{scram, jsonOf(&record.RemoveUserScramCredentialRecord{}), "User anna: SCRAM-SHA-512 credential deleted"},
		{"/delegation-tokens", jsonOf(&record.DelegationTokenRecord{Owner: "User:anna", ExpirationTimestamp: 1000, TokenID: "secret"}),
			"Delegation token of User:anna issued or renewed, valid until 1970-01-01 00:00:01 UTC"},
		{"/delegation-tokens", jsonOf(&record.RemoveDelegationTokenRecord{TokenID: "secret"}), "Delegation token removed"},
		{"/brokers/1", jsonOf(&record.RegisterBrokerRecord{EndPoints: at}), "Broker 1 registered at [::1]:9092"},
		{"/brokers/1", jsonOf(&record.UnfenceBrokerRecord{}), "Broker 1 unfenced"},
		{"/brokers/1", jsonOf(&record.FenceBrokerRecord{}), "Broker 1 fenced"},
		{"/brokers/1", jsonOf(&record.BrokerRegistrationChangeRecord{Fenced: -1, InControlledShutdown: 1}), "Broker 1 unfenced; started a controlled shutdown"},
		{"/brokers/1", jsonOf(&record.BrokerRegistrationChangeRecord{LogDirs: []kafka.UUID{{1}}, CordonedLogDirs: []kafka.UUID{}}),
			"Broker 1 now has 1 online log directory; now has 0 cordoned log directories"},
		{"/brokers/1", jsonOf(&record.UnregisterBrokerRecord{}), "Broker 1 unregistered"},
		{"/controllers/2", jsonOf(&record.RegisterControllerRecord{EndPoints: at}), "Controller 2 registered at [::1]:9092"},
		{"/controllers/2", jsonOf(&record.UnregisterControllerRecord{}), "Controller 2 unregistered"},
	} {
		if e, _ := h.Apply(c.path, c.record); e.String() != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.record, e, c.want)
		}
	}
}

func TestSummaryCountsAllPartitionsOfNewTopic(t *testing.T) {
	for _, scope := range []string{"", "topics/orders", "/topics/orders/7"} {
		h, partition := NewHistory(scope, widget.ConfigValue), jsonOf(&record.PartitionRecord{Replicas: brokers(1)})
		var s Summary
		apply := func(path string, record Record) {
			if e, inScope := h.Apply(path, record); inScope {
				s.Add(e)
			}
		}
		apply("/topics/orders", jsonOf(&record.TopicRecord{}))
		apply("/configs/topic/orders/retention.ms", jsonOf(&record.ConfigRecord{Value: new("-1")}))
		for i := range 120 {
			apply("/topics/orders/"+strconv.Itoa(i), partition)
		}
		h.StartRequest()
		h.Apply("/topics/orders/120", partition)
		want := []string{"Topic orders created with 120 partitions"}
		if scope == "" {
			want = append(want, "retention.ms set to unlimited")
		}
		if got := s.Lines(); !slices.Equal(got, want) {
			t.Errorf("scope %q: got %q", scope, got)
		}
	}
}

// unencodable is a record that fails the test if it is encoded.
type unencodable struct {
	Record
	t *testing.T
}

func (u unencodable) JSON() string {
	u.t.Errorf("a %s was encoded", u.Name())
	return u.Record.JSON()
}

func TestNewTopicIsDescribedWithoutEncodingItsRecords(t *testing.T) {
	h := NewHistory("/", widget.ConfigValue)
	created, _ := h.Apply("/topics/orders", unencodable{jsonOf(&record.TopicRecord{}), t})
	h.Apply("/topics/orders/0", unencodable{jsonOf(&record.PartitionRecord{}), t})
	if got := created.String(); got != "Topic orders created with 1 partition" {
		t.Errorf("got %q", got)
	}
}

func TestSourceCoversTheRecordsThatAffectTheScope(t *testing.T) {
	for scope, want := range map[string]string{
		"": "/", "acls/": "/acls", "/topics/a/0": "/topics/a", "/configs/topic/a": "/", "/configs/broker": "/configs/broker",
	} {
		if got := NewHistory(scope, nil).Source(); got != want {
			t.Errorf("scope %q: got %s, want %s", scope, got, want)
		}
	}
}

func TestSummaryIsBounded(t *testing.T) {
	var s Summary
	for range maxSummaryLines + 2 {
		s.Add(fixed("change"))
	}
	if got := s.Lines(); len(got) != maxSummaryLines+1 || got[maxSummaryLines] != "and 2 more changes" {
		t.Errorf("got %q", got)
	}
}

func TestDiffDescribesEveryPartOfTheTree(t *testing.T) {
	const one, two = `{"replicas":[1,2],"isr":[1,2],"leader":1}`, `{"replicas":[1,2],"isr":[2],"leader":2}`
	rows := []struct{ path, before, after, want string }{
		{"/brokers/1", `{"incarnationId":"a"}`, `{"incarnationId":"b","fenced":true}`, "Broker 1 restarted; fenced"},
		{"/quorum/voters/4", "", "{}", "Voter 4 added"},
		{"/quorum/kraft.version", "0", "1", "quorum/kraft.version: 0 → 1"},
		{"/topics/new/id", "", "a", "Topic new created with 2 partitions"}, {"/topics/new/0", "", one, ""}, {"/topics/new/1", "", one, ""},
		{"/topics/orders/3", one, two, "orders-3: leader 1 → 2; ISR 1,2 → 2"},
		{"/topics/orders/4", "", one, "orders-4 created with replicas 1,2"},
		{"/topics/again/id", "a", "b", "Topic again deleted and created again"},
		{"/configs/topic/orders/segment.bytes", "1073741824", "1048576", "segment.bytes: 1 GiB → 1 MiB (topic orders)"},
		{"/acls/x", "", `{"resourceType":4,"patternType":3,"principal":"User:a","host":"*","operation":2,"permissionType":3}`,
			"ACL created: ALLOW User:a ALL on cluster"},
		{"/producer-ids/nextProducerId", "0", "1000", "Next producer ID: 0 → 1000"},
		{"/topics/old/id", "a", "", "Topic old deleted with 1 partition"}, {"/topics/old/0", one, "", ""},
	}
	value := func(text string) *string {
		if text == "" {
			return nil
		}
		return &text
	}
	var want []string
	for _, r := range rows {
		if r.want != "" {
			want = append(want, r.want)
		}
	}
	d := NewDiff(len(want), widget.ConfigValue)
	for _, r := range rows {
		if !d.Add(r.path, value(r.before), value(r.after)) {
			t.Fatalf("%s does not fit", r.path)
		}
	}
	if d.Add("/features/x", nil, new("1")) {
		t.Error("the diff exceeds its limit")
	}
	for i, line := range d.Lines() {
		if line.Text != want[i] {
			t.Errorf("%s: got %s, want %s", line.Path, line.Text, want[i])
		}
	}
}
