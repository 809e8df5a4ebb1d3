package quorumrecovery

import (
	"reflect"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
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
