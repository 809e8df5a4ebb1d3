package kraft

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration"
)

var topic = kafka.TopicID{15: 1}

func text(s string) *string { return &s }

func broker(id kafka.BrokerID, epoch kafka.BrokerEpoch) *record.RegisterBrokerRecord {
	return &record.RegisterBrokerRecord{
		BrokerID: id, BrokerEpoch: epoch, IncarnationID: kafka.UUID{1}, EndPoints: []record.Endpoint{{Name: "PLAINTEXT", Host: "b", Port: 9092}},
		Features: []record.FeatureRange{{Name: image.FeatureMetadataVersion, MinSupportedVersion: 7, MaxSupportedVersion: int16(image.MV43IV0)}},
	}
}

// sample returns records with one item of every kind.
func sample() []record.Record {
	return []record.Record{
		&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV43IV0)},
		broker(11, 40), &record.UnfenceBrokerRecord{ID: 11, Epoch: 40},
		&record.TopicRecord{Name: "orders", TopicID: topic},
		&record.PartitionRecord{TopicID: topic, Replicas: []kafka.BrokerID{11, 12}, ISR: []kafka.BrokerID{11, 12}, Leader: 11,
			LeaderEpoch: 7, PartitionEpoch: 9},
		&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: "orders", Name: "retention.ms", Value: text("1")},
		&record.ConfigRecord{ResourceType: int8(image.ResourceBroker), Name: "listener.name.x.ssl.key.password", Value: text("hunter2")},
		&record.ClientQuotaRecord{Entity: []record.QuotaEntity{{EntityType: "user", EntityName: text("a/b")}}, Key: "request_percentage", Value: 10},
		&record.UserScramCredentialRecord{Name: "a user", Mechanism: 1, Salt: []byte("salt"), StoredKey: []byte("stored"),
			ServerKey: []byte("server"), Iterations: 4096},
		&record.AccessControlEntryRecord{ID: kafka.UUID{15: 3}, ResourceType: 2, ResourceName: "orders", PatternType: 3,
			Principal: "User:a", Host: "*", Operation: 3, PermissionType: 3},
		&record.DelegationTokenRecord{TokenID: "tok-secret", Owner: "User:a", Requester: "User:a", IssueTimestamp: 1, MaxTimestamp: 900,
			ExpirationTimestamp: 500},
		&record.ProducerIDsRecord{BrokerID: 11, BrokerEpoch: 40, NextProducerID: 2000},
	}
}

func imageOf(t *testing.T, at image.Position, records ...record.Record) *image.Image {
	t.Helper()
	d := image.NewDelta(image.Empty())
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(at)
}

func isSecret(_ image.ResourceType, key string) bool { return strings.Contains(key, "password") }

// TestCompareReportsDifferences checks that each missing, changed or decreased item is reported by path and without secrets, and that changes from
// normal operation are ignored.
func TestCompareReportsDifferences(t *testing.T) {
	at := image.Position{Offset: 70, Epoch: 4, TimestampMs: 400}
	later := image.Position{Offset: 90, Epoch: 1005, TimestampMs: 450}
	for _, c := range []struct {
		name    string
		now     []record.Record // replayed after the sample
		at      image.Position
		want    []string // KIND PATH
		wantNew []string
	}{
		{"nothing", nil, later, nil, nil},
		{"normal operation", []record.Record{
			broker(11, 80),
			&record.PartitionChangeRecord{TopicID: topic, Leader: 12, ISR: []kafka.BrokerID{12}, LeaderRecoveryState: -1},
		}, later, nil, nil},
		{"new topic", []record.Record{&record.TopicRecord{Name: "new", TopicID: kafka.TopicID{15: 9}}}, later,
			[]string{"added /topics/new"}, []string{"/topics/new"}},
		{"changed listeners", []record.Record{&record.RegisterBrokerRecord{BrokerID: 11, BrokerEpoch: 80}}, later, []string{"changed /brokers/11"}, nil},
		{"shortened token", []record.Record{&record.DelegationTokenRecord{TokenID: "tok-secret", Owner: "User:a", Requester: "User:a", IssueTimestamp: 1,
			MaxTimestamp: 900, ExpirationTimestamp: 460}}, later, []string{"went back /delegation-tokens/User:a-b45db8111186"}, nil},
		{"deleted topic", []record.Record{&record.RemoveTopicRecord{TopicID: topic}}, later,
			[]string{"missing /topics/orders", "missing /topics/orders/0", "missing /configs/topic/orders/retention.ms"}, nil},
		{"recreated topic",
			[]record.Record{&record.RemoveTopicRecord{TopicID: topic}, &record.TopicRecord{Name: "orders", TopicID: kafka.TopicID{15: 9}}}, later,
			[]string{"changed /topics/orders", "missing /topics/orders/0", "missing /configs/topic/orders/retention.ms"}, nil},
		{"changed replicas", []record.Record{&record.PartitionChangeRecord{TopicID: topic, Leader: -2, Replicas: []kafka.BrokerID{12, 11},
			LeaderRecoveryState: -1}}, later, []string{"changed /topics/orders/0"}, nil},
		{"changed config", []record.Record{&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: "orders",
			Name: "retention.ms", Value: text("2")}}, later, []string{"changed /configs/topic/orders/retention.ms"}, nil},
		{"changed password", []record.Record{&record.ConfigRecord{ResourceType: int8(image.ResourceBroker),
			Name: "listener.name.x.ssl.key.password", Value: text("hunter3")}}, later,
			[]string{"changed /configs/broker/<default>/listener.name.x.ssl.key.password"}, nil},
		{"deleted quota", []record.Record{&record.ClientQuotaRecord{Entity: []record.QuotaEntity{{EntityType: "user", EntityName: text("a/b")}},
			Key: "request_percentage", Remove: true}}, later, []string{"missing /quotas/user=a%2Fb/request_percentage"}, nil},
		{"changed credential", []record.Record{&record.UserScramCredentialRecord{Name: "a user", Mechanism: 1, Salt: []byte("salt"),
			StoredKey: []byte("other"), ServerKey: []byte("server"), Iterations: 4096}}, later, []string{"changed /scram/1:a user"}, nil},
		{"deleted ACL", []record.Record{&record.RemoveAccessControlEntryRecord{ID: kafka.UUID{15: 3}}},
			later, []string{"missing /acls/" + kafka.UUID{15: 3}.String()}, nil},
		{"deleted token", []record.Record{&record.RemoveDelegationTokenRecord{TokenID: "tok-secret"}},
			later, []string{"missing /delegation-tokens/User:a-b45db8111186"}, nil},
		{"expired token", []record.Record{&record.RemoveDelegationTokenRecord{TokenID: "tok-secret"}},
			image.Position{Offset: 90, Epoch: 5, TimestampMs: 500}, nil, nil},
		{"changed feature", []record.Record{&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV39IV0)}},
			later, []string{"changed /features/metadata.version"}, nil},
		{"unregistered broker", []record.Record{&record.UnregisterBrokerRecord{BrokerID: 11, BrokerEpoch: 40}}, later, []string{"missing /brokers/11"}, nil},
		{"lower offset", nil, image.Position{Offset: 69, Epoch: 4, TimestampMs: 400}, []string{"went back /position/offset"}, nil},
		{"lower epoch", nil, image.Position{Offset: 90, Epoch: 3, TimestampMs: 400}, []string{"went back /position/epoch"}, nil},
		{"lower broker epoch", []record.Record{broker(11, 39)}, later, []string{"went back /brokers/11"}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := Compare(imageOf(t, at, sample()...), imageOf(t, c.at, append(sample(), c.now...)...), isSecret)
			var diffs []string
			for _, d := range got.Differences {
				diffs = append(diffs, d.Kind+" "+d.Path)
			}
			if !slices.Equal(diffs, c.want) || !slices.Equal(got.New, append([]string{}, c.wantNew...)) || got.Equal() != (len(c.want) == 0) {
				t.Errorf("got differences %q, want %q; got new paths %q, want %q", diffs, c.want, got.New, c.wantNew)
			}
			all, err := json.Marshal(got)
			if err != nil {
				t.Fatal(err)
			}
			for _, secret := range []string{"hunter", "stored", "tok-secret"} {
				if strings.Contains(string(all), secret) {
					t.Errorf("secret %q is not redacted: %s", secret, all)
				}
			}
		})
	}
}

// TestPartitionEpochs checks that a decrease in the leader epoch or the partition epoch is reported.
func TestPartitionEpochs(t *testing.T) {
	at := image.Position{Offset: 70, Epoch: 4}
	with := func(leader kafka.LeaderEpoch, partition kafka.PartitionEpoch) *image.Image {
		return imageOf(t, at, &record.TopicRecord{Name: "orders", TopicID: topic},
			&record.PartitionRecord{TopicID: topic, Replicas: []kafka.BrokerID{1}, ISR: []kafka.BrokerID{1}, Leader: 1, LeaderEpoch: leader,
				PartitionEpoch: partition})
	}
	before := with(7, 9)
	for _, c := range []struct {
		leader    kafka.LeaderEpoch
		partition kafka.PartitionEpoch
		equal     bool
	}{{7, 9, true}, {8, 10, true}, {6, 10, false}, {8, 8, false}} {
		if got := Compare(before, with(c.leader, c.partition), isSecret); got.Equal() != c.equal {
			t.Errorf("leader epoch %d, partition epoch %d: %+v", c.leader, c.partition, got.Differences)
		}
	}
}

func TestLeaderAndISRChangeOnlyWithThePartitionEpoch(t *testing.T) {
	with := func(leader kafka.BrokerID, isr ...kafka.BrokerID) *image.Image {
		return imageOf(t, image.Position{Offset: 70, Epoch: 4}, &record.TopicRecord{Name: "orders", TopicID: topic},
			&record.PartitionRecord{TopicID: topic, Replicas: []kafka.BrokerID{1, 2}, ISR: isr, Leader: leader})
	}
	for name, now := range map[string]*image.Image{"leader": with(2, 1, 2), "ISR": with(1, 1)} {
		if got := Compare(with(1, 1, 2), now, isSecret); got.Equal() {
			t.Errorf("another %s at the same partition epoch is not a difference", name)
		}
	}
}

// TestProducerIDs checks that a decrease in the next producer ID, which would reuse IDs, is reported.
func TestProducerIDs(t *testing.T) {
	at := image.Position{Offset: 70, Epoch: 4}
	upTo := func(next kafka.ProducerID) *image.Image {
		return imageOf(t, at, &record.ProducerIDsRecord{BrokerID: 1, BrokerEpoch: 1, NextProducerID: next})
	}
	if got := Compare(upTo(2000), upTo(1000), isSecret); len(got.Differences) != 1 ||
		got.Differences[0] != (Difference{Regressed, "/producer-ids/nextProducerId", "2000", "1000"}) {
		t.Errorf("%+v", got.Differences)
	}
	if got := Compare(upTo(1000), upTo(2000), isSecret); !got.Equal() {
		t.Errorf("%+v", got.Differences)
	}
}

// TestCompletedReassignmentIsNoDifference checks that a partition may complete a reassignment that was in progress.
func TestCompletedReassignmentIsNoDifference(t *testing.T) {
	moving := &record.PartitionRecord{TopicID: topic, Replicas: []kafka.BrokerID{1, 2, 3}, ISR: []kafka.BrokerID{1, 2}, Leader: 1,
		AddingReplicas: []kafka.BrokerID{3}, RemovingReplicas: []kafka.BrokerID{2}}
	moved := &record.PartitionRecord{TopicID: topic, Replicas: []kafka.BrokerID{1, 3}, ISR: []kafka.BrokerID{1, 3}, Leader: 1, PartitionEpoch: 2}
	named := &record.TopicRecord{Name: "orders", TopicID: topic}
	at := image.Position{Offset: 70, Epoch: 4}
	if got := Compare(imageOf(t, at, named, moving), imageOf(t, at, named, moved), isSecret); !got.Equal() {
		t.Errorf("%+v", got.Differences)
	}
}

func facts(t *testing.T, more ...record.Record) *Facts {
	t.Helper()
	f := &Facts{
		ClusterID: "id", KRaftVersion: 1, Image: imageOf(t, image.Position{Offset: 70, Epoch: 4}, append(sample(), more...)...),
		Controllers: []Controller{{ID: 1, Address: "c1:9093"}, {ID: 2, Address: "c2:9093"}, {ID: 3, Address: "c3:9093"}},
	}
	f.ClusterFacts.Brokers = []migration.BrokerFacts{{ID: 11, Version: "v4.3", Configs: map[string]string{}, Static: map[string]string{"node.id": "11",
		"process.roles": "broker", "listeners": "PLAINTEXT://:9092", "controller.quorum.bootstrap.servers": "c1:9093"}}}
	return f
}

// TestFindingsAreReported checks the name and severity of the finding for each problem, and that a healthy cluster has no blockers.
func TestFindingsAreReported(t *testing.T) {
	for _, c := range []struct {
		name     string
		change   func(*Facts)
		more     []record.Record
		check    string // "" means that no blocker is expected
		severity migration.Severity
		wantText string
	}{
		{"nothing", nil, nil, "", "", ""},
		{"ACLs", nil, nil, "authorizer", migration.Note, "1 ACL:"},
		{"passwords", nil, nil, "passwords", migration.Note, "broker <default> listener.name.x.ssl.key.password"},
		{"old metadata.version", nil, []record.Record{&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: 6}},
			"metadata-version", migration.Blocker, "metadata.version"},
		{"ZooKeeper migration in progress", nil, []record.Record{&record.ZkMigrationStateRecord{ZkMigrationState: image.ZkMigration}},
			"metadata-version", migration.Blocker, "ZooKeeper"},
		{"kraft.version 0", func(f *Facts) { f.KRaftVersion = 0 }, nil, "kraft-version", migration.Note, "controller.quorum.voters"},
		{"one controller", func(f *Facts) { f.Controllers = f.Controllers[:1] }, nil, "controllers", migration.Note, "1 controller:"},
		{"combined node", func(f *Facts) { f.Controllers[1].ID = 11 }, nil, "combined", migration.Blocker, "node 11"},
		{"old broker", nil, []record.Record{&record.RegisterBrokerRecord{BrokerID: 12, BrokerEpoch: 50, IncarnationID: kafka.UUID{2},
			Features: []record.FeatureRange{{Name: image.FeatureMetadataVersion, MaxSupportedVersion: int16(image.MV39IV0) - 1}}}},
			"release", migration.Blocker, "broker 12"},
		{"fenced broker", nil, []record.Record{&record.FenceBrokerRecord{ID: 11, Epoch: 40}}, "fenced", migration.Note, "broker 11"},
		{"unreachable broker", func(f *Facts) { f.ClusterFacts.Brokers[0].Err = errors.New("refused") }, nil, "broker-unreachable",
			migration.Blocker, "refused"},
		{"reassignment", nil, []record.Record{&record.PartitionChangeRecord{TopicID: topic, Leader: -2, LeaderRecoveryState: -1,
			Replicas: []kafka.BrokerID{11, 12, 13}, AddingReplicas: []kafka.BrokerID{13}}}, "reassignment", migration.Note, "orders-0"},
		{"under-replicated partition", nil, []record.Record{&record.PartitionChangeRecord{TopicID: topic, Leader: -2, LeaderRecoveryState: -1,
			ISR: []kafka.BrokerID{11}}}, "under-replicated", migration.Note, "orders-0"},
		{"no leader", nil, []record.Record{&record.PartitionChangeRecord{TopicID: topic, Leader: -1, LeaderRecoveryState: -1}},
			"offline", migration.Note, "orders-0"},
		{"unsupported SASL mechanism", func(f *Facts) {
			f.ClusterFacts.Brokers[0].Configs = map[string]string{"listeners": "PLAINTEXT://:9092,TLS://:9094",
				"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,TLS:SASL_SSL", "sasl.enabled.mechanisms": "OTHER"}
			f.ClusterFacts.Brokers[0].Static["sasl.enabled.mechanisms"] = "OTHER"
			f.ClusterFacts.Brokers[0].Static["sasl.mechanism.inter.broker.protocol"] = "PLAIN"
			f.ClusterFacts.Brokers[0].Static["ssl.keystore.location"] = "/keys"
		}, nil, "kvorum-listener", migration.Later, "TLS"},
		{"custom authorizer", func(f *Facts) {
			f.ClusterFacts.Brokers[0].Static["authorizer.class.name"] = "com.example.Ranger"
		}, nil, "kvorum-authorizer", migration.Later, "authorizer.class.name"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := facts(t, c.more...)
			if c.change != nil {
				c.change(f)
			}
			p := NewPlan(f)
			i := slices.IndexFunc(p.Findings, func(f migration.Finding) bool { return f.Check == c.check })
			if c.check != "" && (i < 0 || p.Findings[i].Severity != c.severity || !strings.Contains(p.Findings[i].Text, c.wantText)) {
				t.Errorf("%+v", p.Findings)
			}
			if stops := p.Stops(false, nil); (len(stops) > 0) != (c.severity == migration.Blocker) {
				t.Errorf("unexpected blockers without kvorum brokers: %+v", stops)
			}
			if stops := p.Stops(true, []string{c.check}); len(stops) > 0 {
				t.Errorf("unexpected blockers with kvorum brokers and %s allowed: %+v", c.check, stops)
			}
		})
	}
}

// TestControllersLinesForEachStep checks the config lines of each controller, the commands of the steps, and the plan's counts.
func TestControllersLinesForEachStep(t *testing.T) {
	p := NewPlan(facts(t))
	if len(p.Steps) != 7 || len(p.Steps[0].Nodes) != 3 {
		t.Fatalf("%+v", p.Steps)
	}
	second := strings.Join(p.Steps[0].Nodes[1].Add, "\n")
	for _, want := range []string{"node.id=2", "listeners=CONTROLLER://c2:9093", "kvorum.raft.listener=c2:RAFT-PORT",
		"kvorum.raft.voters=1@c1:RAFT-PORT,2@c2:RAFT-PORT,3@c3:RAFT-PORT",
		"controller.quorum.bootstrap.servers=c1:9093,c2:9093,c3:9093", "authorizer.class.name="} {
		if !strings.Contains(second, want) {
			t.Errorf("%q not found in\n%s", want, second)
		}
	}
	if got := fmt.Sprint(p.Steps[4].Commands, p.Steps[6].Commands); !strings.Contains(got, "verify OLD/1 --plan plan.json --bootstrap-controller c1:9093,c2") ||
		!strings.Contains(got, "--node-id 1") {
		t.Error(got)
	}
	static := facts(t)
	static.KRaftVersion, static.Controllers[0].Address = 0, ""
	first := strings.Join(NewPlan(static).Steps[0].Nodes[0].Add, "\n")
	if !strings.Contains(first, "controller.quorum.voters=") || !strings.Contains(first, "listeners=CONTROLLER://HOST:PORT") ||
		strings.Contains(first, "bootstrap.servers") {
		t.Errorf("unexpected lines for kraft.version 0 without an address:\n%s", first)
	}
	want := Counts{Topics: 1, Partitions: 1, Configs: 2, Passwords: 1, Users: 1, Quotas: 1, ACLs: 1, Tokens: 1}
	if p.Counts != want || len(p.Brokers) != 1 || p.Brokers[0].Replicas != 1 || p.Brokers[0].Version != "v4.3" || p.Brokers[0].Address != "b:9092" {
		t.Errorf("%+v %+v", p.Counts, p.Brokers)
	}
}
