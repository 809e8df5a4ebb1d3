package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// bootFlushed starts a broker that did not shut down cleanly, with a statement about its previous epoch.
func (s *fullOutage) bootFlushed(id kafka.BrokerID, f protocol.FlushedLogs) {
	f.Epoch += s.in.Image.Broker(id).Epoch
	s.boot(id, func(req *kmsg.BrokerRegistrationRequest) {
		req.PreviousBrokerEpoch = -1
		protocol.SetFlushedLogs(req, f)
	})
}

var twoInSync = map[string]string{"min.insync.replicas": "2"}

func TestAFlushedReplicaStaysEligibleAfterARemount(t *testing.T) {
	for _, level := range withAndWithoutELR {
		for name, c := range map[string]struct {
			flushed protocol.FlushedLogs
			leader  kafka.BrokerID
		}{
			"another topic has opted out": {protocol.FlushedLogs{Except: []string{"b"}}, 3},
			"the topic has opted out":     {protocol.FlushedLogs{Except: []string{"a", "b"}}, kafka.NoLeader},
			"an earlier epoch":            {protocol.FlushedLogs{Epoch: -1}, kafka.NoLeader},
		} {
			t.Run(name, func(t *testing.T) {
				s := newFullOutage(t, level, twoInSync)
				s.bootFlushed(3, c.flushed)
				s.wantLeader(c.leader)
			})
		}
	}
}

func TestAfterAPowerLossAnEligibleReplicaNeedsOneWitness(t *testing.T) {
	for records, leader := range map[kafka.Offset]kafka.BrokerID{60: 3, 10: 1} { // With 10 records, the disk has ignored fsyncs.
		s := newFullOutage(t, image.MaxMetadataVersion, twoInSync)
		s.records[3] = records
		s.bootFlushed(3, protocol.FlushedLogs{Rebooted: true})
		s.wantAwaited(2)
		s.fence(3)
		s.bootClean(3)
		s.wantAwaited(2)
		s.bootUnclean(1, 50)
		s.wantLeader(leader)
		if p, clean := s.partition("a", 0), leader == 3; slices.Contains(p.ELR, 2) != clean || (p.Recovery == image.Recovered) != clean {
			t.Errorf("got %s, want a clean election only for the eligible replica", partitionText(p))
		}
	}
}

func TestWitnessWithUncommittedRecordsLosesNothing(t *testing.T) {
	for highWatermark, want := range map[kafka.Offset]string{60: "", 65: "a-0 unclean-election 70 and later"} { // With 65, the disk of broker 3 has lost records.
		s := newFullOutage(t, image.MaxMetadataVersion, twoInSync)
		s.records[1] = 70
		s.highWatermarks = map[kafka.BrokerID]kafka.Offset{1: highWatermark}
		s.bootFlushed(3, protocol.FlushedLogs{Rebooted: true})
		s.bootFlushed(1, protocol.FlushedLogs{Rebooted: true})
		s.wantLeader(1)
		s.wantLosses(want)
	}
}

func TestAfterAPowerLossWitnessesAloneElectNoLeader(t *testing.T) {
	s := newFullOutage(t, image.MaxMetadataVersion, twoInSync)
	s.bootFlushed(1, protocol.FlushedLogs{Rebooted: true})
	s.bootFlushed(2, protocol.FlushedLogs{Rebooted: true, Except: []string{"a"}})
	s.wantAwaited(3)
}

func TestAfterAPowerLossTheOnlyReplicaNeedsNoWitness(t *testing.T) {
	s := newFullOutage(t, image.MaxMetadataVersion, nil)
	s.in.Settings.UncleanRecovery = RecoveryAlways
	s.bootClean(1)
	s.key = PartitionKey{s.topic(2, "single", nil, []kafka.BrokerID{1}), 0}
	s.fence(1)
	s.bootFlushed(1, protocol.FlushedLogs{Rebooted: true})
	if p := s.partition("single", 0); p.Leader != 1 {
		t.Errorf("got %s, want leader 1", partitionText(p))
	}
}

func TestAfterAPowerLossAnUnregisteredBrokerIsNoWitness(t *testing.T) {
	s := newFullOutage(t, image.MaxMetadataVersion, twoInSync)
	for _, id := range []int32{1, 2} {
		d, _ := UnregisterBroker(s.in, &kmsg.UnregisterBrokerRequest{BrokerID: id})
		s.follow(d)
	}
	s.bootFlushed(3, protocol.FlushedLogs{Rebooted: true})
	s.wantLeader(3)
}

func TestOnlyARestartWithoutARebootReplacesALiveSession(t *testing.T) {
	for rebooted, want := range map[bool]errcode.Code{false: errcode.None, true: errcode.DuplicateBrokerRegistration} {
		s := newFullOutage(t, image.MaxMetadataVersion, twoInSync)
		s.bootClean(3)
		req := s.registration(3, 0xee)
		protocol.SetFlushedLogs(req, protocol.FlushedLogs{Epoch: s.in.Image.Broker(3).Epoch, Rebooted: rebooted})
		if got := errcode.Code(s.register(req).ErrorCode); got != want {
			t.Errorf("rebooted is %t: got %v, want %v", rebooted, got, want)
		}
	}
}
