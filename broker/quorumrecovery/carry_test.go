package quorumrecovery

import (
	"reflect"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/protocol/mirror"
)

func TestMirrorIsPausedOnlyIfTheCopyIsOutdated(t *testing.T) {
	running, paused := mirrorstate.Mirrors.Put("m", mirror.Mirror{}).Record, mirrorstate.Mirrors.Put("m", mirror.Mirror{Paused: true}).Record
	one := map[kafka.BrokerID]bool{1: true}
	if got := (Brokers{Gone: one}).Carry(running, nil); got != running {
		t.Errorf("with the latest copy, got %+v", got)
	}
	if got := (Brokers{Ahead: one}).Carry(running, nil); !reflect.DeepEqual(got, paused) {
		t.Errorf("with an outdated copy, got %+v", got)
	}
}

func TestProducerIDsSkipEarlierRecoveries(t *testing.T) {
	next := func(b Brokers) kafka.ProducerID {
		return b.Carry(&record.ProducerIDsRecord{NextProducerID: 7000}, nil).(*record.ProducerIDsRecord).NextProducerID
	}
	const atMs, minute = 1_800_000_000_000, 60_000
	first := next(Brokers{AtMs: atMs})
	for name, b := range map[string]Brokers{
		"the first recovery left no trace": {AtMs: atMs + minute},
		"the clock is behind":              {AtMs: atMs - minute, EarlierJumps: 1},
	} {
		if got := next(b); got < first+minute*producerBlock {
			t.Errorf("%s: the second recovery starts at producer ID %d, and the first started at %d", name, got, first)
		}
	}
}
