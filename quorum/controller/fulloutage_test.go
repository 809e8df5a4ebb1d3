package controller

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// asKvorum adds the feature by which the controller recognizes a kvorum broker.
func asKvorum(req *kmsg.BrokerRegistrationRequest) {
	req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: image.FeatureLogRecovery, MaxSupportedVersion: 1})
}

// fullOutage is a cluster with default settings whose brokers 1, 2 and 3 have stopped in this order, so that 3 was the
// last leader of partition a-0. Broker 1 holds 50 records, and the others held 60.
type fullOutage struct {
	*world
	apache  []kafka.BrokerID
	key     PartitionKey
	records map[kafka.BrokerID]kafka.Offset
	// highWatermarks is nil unless a test needs them.
	highWatermarks map[kafka.BrokerID]kafka.Offset
}

// withAndWithoutELR holds a metadata.version without the ELR feature, as after a migration from ZooKeeper, and one with it.
var withAndWithoutELR = []image.MetadataVersion{image.MV39IV0, image.MaxMetadataVersion}

func newFullOutage(t *testing.T, level image.MetadataVersion, configs map[string]string, apache ...kafka.BrokerID) *fullOutage {
	s := &fullOutage{world: newWorld(t, level, DefaultFeatures(level)), apache: apache, records: map[kafka.BrokerID]kafka.Offset{1: 50, 2: 60, 3: 60}}
	s.in.Settings.UncleanRecovery, s.in.Settings.UncleanRecoveryTimeoutMs = RecoveryWhereSupported, 300_000
	all := []kafka.BrokerID{1, 2, 3}
	for _, id := range all {
		s.boot(id, func(*kmsg.BrokerRegistrationRequest) {})
	}
	s.key = PartitionKey{s.topic(1, "a", configs, []kafka.BrokerID{3, 1, 2}), 0}
	for _, id := range all {
		s.assign(id, dir(id, 0), s.key.Topic, 0)
	}
	for _, id := range all {
		s.fence(id)
	}
	return s
}

// boot starts a new process of a broker, and runs the recoveries that this triggers.
func (s *fullOutage) boot(id kafka.BrokerID, change func(*kmsg.BrokerRegistrationRequest)) {
	s.t.Helper()
	s.in.NowMs += 2 * worldTimeout
	req := s.registration(id, byte(s.in.NextOffset))
	if !slices.Contains(s.apache, id) {
		asKvorum(req)
	}
	change(req)
	if resp := s.register(req); resp.ErrorCode != 0 {
		s.t.Fatalf("register %d: %+v", id, resp)
	}
	d, _ := Heartbeat(s.in, s.beat(id))
	s.follow(d)
}

func (s *fullOutage) bootClean(id kafka.BrokerID) {
	s.boot(id, func(*kmsg.BrokerRegistrationRequest) {})
}

func (s *fullOutage) bootUnclean(id kafka.BrokerID, records kafka.Offset) {
	s.records[id] = records
	s.boot(id, func(req *kmsg.BrokerRegistrationRequest) { req.PreviousBrokerEpoch = -1 })
}

// bootOnAnotherDirectory starts a broker without the directory that held its replica, and returns the response to its
// report of the new one.
func (s *fullOutage) bootOnAnotherDirectory(id kafka.BrokerID, clean bool) errcode.Code {
	s.records[id] = 0
	s.boot(id, func(req *kmsg.BrokerRegistrationRequest) {
		if req.LogDirs = [][16]byte{dir(id, 1)}; !clean {
			req.PreviousBrokerEpoch = -1
		}
	})
	d, resp := AssignReplicasToDirs(s.in, s.assignRequest(id, dir(id, 1), s.key.Topic, 0))
	s.follow(d)
	return errcode.Code(resp.Directories[0].Topics[0].Partitions[0].ErrorCode)
}

// follow applies a decision and runs the recoveries that it lists, as the controller's event loop does.
func (s *fullOutage) follow(d Decision) {
	if s.apply(d); len(d.Recover) > 0 {
		d, _ = RecoverLeaders(s.withReports(), []Recovery{{PartitionKey: s.key, SinceMs: s.in.NowMs}})
		s.apply(d)
	}
}

func (s *fullOutage) withReports() Input {
	in := s.in
	in.Logs = LogEnds{s.key: {}}
	for id := range ReplicasToQuery(in, []PartitionKey{s.key}) {
		if !slices.Contains(s.apache, id) {
			end := s.end(id, 0, s.records[id])
			end.HighWatermark = s.highWatermarks[id]
			in.Logs[s.key][id] = end
		}
	}
	return in
}

func (s *fullOutage) electUnclean() {
	in := s.in
	if len(ReportsNeeded(in, &kmsg.ElectLeadersRequest{ElectionType: electionUnclean})) > 0 {
		in = s.withReports()
	}
	d, _ := electOne(in, electionUnclean, "a", 0)
	s.apply(d)
}

func (s *fullOutage) wantLeader(want kafka.BrokerID) {
	s.t.Helper()
	if p := s.partition("a", 0); p.Leader != want {
		s.t.Fatalf("at %s: %s, want leader %d", s.in.Image.MetadataVersion(), partitionText(p), want)
	}
}

// wantAwaited checks that the partition has no leader and that the health finding lists the given brokers.
func (s *fullOutage) wantAwaited(brokers ...int32) {
	s.t.Helper()
	s.wantLeader(kafka.NoLeader)
	all := AwaitingReplicas(s.in.Image, s.in.Settings, nil)
	if len(all) != 1 || !slices.Equal(all[0].Brokers, brokers) || !slices.Equal(all[0].Partitions, []string{"a-0"}) {
		s.t.Fatalf("at %s: got %+v, want brokers %v", s.in.Image.MetadataVersion(), all, brokers)
	}
}

func TestFullOutageElectsBestLogInEveryRestartOrder(t *testing.T) {
	orders := [][]kafka.BrokerID{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}}
	losses := map[string]func(*fullOutage){
		"unflushed tail":                func(s *fullOutage) { s.bootUnclean(3, 10) },
		"new disk":                      func(s *fullOutage) { s.bootOnAnotherDirectory(3, false) },
		"directory removed in log.dirs": func(s *fullOutage) { s.bootOnAnotherDirectory(3, true) },
	}
	for _, level := range withAndWithoutELR {
		for _, minISR := range []string{"1", "2"} {
			for name, lose := range losses {
				for _, order := range orders {
					t.Run(fmt.Sprint(level, minISR, name, order), func(t *testing.T) {
						s := newFullOutage(t, level, map[string]string{"min.insync.replicas": minISR})
						for _, id := range order {
							if s.wantLeader(kafka.NoLeader); id == 3 {
								lose(s)
							} else {
								s.bootUnclean(id, s.records[id])
							}
						}
						s.wantLeader(2)
					})
				}
			}
		}
	}
}

func TestElectionWaitsForMissingReplicaUntilOperatorElects(t *testing.T) {
	for _, level := range withAndWithoutELR {
		s := newFullOutage(t, level, nil)
		s.bootClean(1)
		s.wantAwaited(3)
		s.bootOnAnotherDirectory(3, false)
		s.wantAwaited(2)
		s.electUnclean()
		s.wantLeader(1)
		if codes := s.assign(3, dir(3, 1), s.key.Topic, 0); codes[0] != errcode.None || s.partition("a", 0).Directory(3) != dir(3, 1) {
			t.Errorf("the new directory is not recorded although there is a leader: %v", codes)
		}
	}
}

func TestReplicaThatDoesNotReportIsNamed(t *testing.T) {
	s := newFullOutage(t, image.MaxMetadataVersion, nil)
	s.bootClean(1)
	s.bootClean(2)
	s.apache = []kafka.BrokerID{2} // broker 2 stops reporting its log
	s.bootUnclean(3, 10)
	_, retry := RecoverLeaders(s.withReports(), []Recovery{{PartitionKey: s.key}})
	if all := AwaitingReplicas(s.in.Image, s.in.Settings, retry[0].Unreported); len(all) != 1 || !slices.Equal(all[0].Brokers, []int32{2}) {
		t.Errorf("%+v", all)
	}
}

func TestWithdrawnReplicaStaysEligible(t *testing.T) {
	s := newFullOutage(t, image.MaxMetadataVersion, nil)
	s.bootClean(3)
	s.assign(3, kafka.DirectoryLost, s.key.Topic, 0)
	s.wantAwaited(3)
	s.assign(3, dir(3, 0), s.key.Topic, 0)
	s.wantLeader(3)
}

func TestIntactLastLeaderDoesNotWait(t *testing.T) {
	for _, level := range withAndWithoutELR {
		s := newFullOutage(t, level, nil)
		s.bootClean(3)
		s.wantLeader(3)
	}
}

func TestMixedPartitionNeverPrefersAReplacedDisk(t *testing.T) {
	for _, level := range withAndWithoutELR {
		s := newFullOutage(t, level, nil, 1, 3)
		s.bootClean(1)
		if code := s.bootOnAnotherDirectory(3, false); code != errcode.LeaderNotAvailable {
			t.Errorf("assigning the new directory returned %s, want LEADER_NOT_AVAILABLE", code)
		}
		s.wantAwaited(2)
		s.electUnclean()
		s.wantLeader(1)

		s = newFullOutage(t, level, nil, 1, 3)
		s.bootOnAnotherDirectory(3, false)
		s.wantAwaited(1, 2)
		s.electUnclean() // no other replica is reachable
		s.wantLeader(3)
	}
}

func TestApacheKafkaRulesApplyToItsBrokersAndWithRecoveryDisabled(t *testing.T) {
	for _, level := range withAndWithoutELR {
		s := newFullOutage(t, level, nil, 1)
		s.bootUnclean(3, 10)
		s.wantLeader(3)

		s = newFullOutage(t, level, nil)
		s.in.Settings.UncleanRecovery = RecoveryDisabled
		s.bootUnclean(3, 10)
		if level == image.MV39IV0 { // with ELR, the last known leader was not recorded before the setting changed
			s.wantLeader(3)
		}
	}
}

func TestUncleanElectionConfigTakesEffectImmediatelyAndComparesLogs(t *testing.T) {
	for _, level := range withAndWithoutELR {
		s := newFullOutage(t, level, nil)
		s.bootClean(1)
		s.bootClean(2)
		value := "true"
		d := Decision{Records: []record.Message{
			message(&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: "a", Name: "unclean.leader.election.enable", Value: &value}),
		}}
		if s.apply(d); !EnablesElections(d) {
			t.Fatal("the config change does not trigger elections")
		}
		d, _ = ElectUnclean(s.in)
		s.follow(d)
		s.wantLeader(2)
	}
}

func TestSingleReplicaLeadsAsSoonAsItsNewDirectoryIsKnown(t *testing.T) {
	for _, level := range withAndWithoutELR {
		s := newFullOutage(t, level, nil)
		s.bootClean(1)
		s.key.Topic = s.topic(2, "single", nil, []kafka.BrokerID{1})
		s.assign(1, dir(1, 0), s.key.Topic, 0)
		s.fence(1)
		if code := s.bootOnAnotherDirectory(1, false); code != errcode.None || s.partition("single", 0).Leader != 1 {
			t.Errorf("at %s: %s, %s", level, code, partitionText(s.partition("single", 0)))
		}
	}
}

// declareLost puts the cluster in the state that follows a quorum recovery in which broker 3 was declared lost.
func (s *fullOutage) declareLost(candidates ...kafka.BrokerID) {
	b := s.in.Image.Broker(3)
	s.apply(Decision{Records: []record.Message{
		{Version: 3, Record: &record.RegisterBrokerRecord{
			BrokerID: 3, IncarnationID: b.IncarnationID, BrokerEpoch: b.Epoch, EndPoints: b.Endpoints, LogDirs: b.Directories, Fenced: true,
			Features: append(slices.Clone(b.Features), image.FeatureRange{Name: image.FeatureGivenUp, MaxSupportedVersion: 1}),
		}},
		{Version: 2, Record: &record.PartitionRecord{
			TopicID: s.key.Topic, Replicas: []kafka.BrokerID{3, 1, 2}, Directories: []kafka.DirectoryID{dir(3, 0), dir(1, 0), dir(2, 0)},
			Leader: kafka.NoLeader, LeaderEpoch: 100, PartitionEpoch: 100, LastKnownELR: candidates,
		}},
	}})
}

func TestElectionDoesNotWaitForBrokerDeclaredLost(t *testing.T) {
	for _, apache := range [][]kafka.BrokerID{nil, {3}} {
		s := newFullOutage(t, image.MaxMetadataVersion, nil, apache...)
		s.declareLost(1, 2)
		s.bootClean(1)
		s.wantAwaited(2)
		s.bootClean(2)
		s.wantLeader(2)
	}
}

func TestElectionWaitsForLostBrokerThatMayBeSoleISRMember(t *testing.T) {
	for _, candidates := range [][]kafka.BrokerID{nil, {3}} {
		s := newFullOutage(t, image.MaxMetadataVersion, nil)
		s.declareLost(candidates...)
		s.bootClean(1)
		s.bootClean(2)
		s.wantAwaited(3)
	}
}
