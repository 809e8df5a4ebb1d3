package plan

import (
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

func TestMirrorsAreRestoredPaused(t *testing.T) {
	for _, phase := range []mirror.Phase{mirror.Mirroring, mirror.Sealing, mirror.Promoted} {
		s, key := survey(t), statetable.Partition{Topic: eventsID}
		s.Metadata.Records = slices.Concat(s.Metadata.Records, encode(t,
			mirrorstate.Mirrors.Put("old", mirror.Mirror{}).Record, mirrorstate.Topics.Put(eventsID, mirror.Topic{Mirror: "old", Phase: phase}).Record,
			mirrorstate.Resets.Put(key, kafka.ProducerReset{Offset: 25, LeaderEpoch: 1}).Record,
			mirrorstate.Partitions.Put(key, mirror.Partition{Suspect: &mirror.Suspicion{EndOffset: 20}, Stop: &mirror.StopPoint{EndOffset: 25}}).Record))
		var err error
		s.Image, err = Fold(s.Metadata.Records)
		check(t, err)
		p, err := Build(s, Target{Cluster{ID: "new", Prefix: "new/"}, []kafka.BrokerID{4}})
		check(t, err)
		if text := strings.Join(p.Summary().Warnings, "\n"); !strings.Contains(text, "promote or fail over the mirrors: old.") {
			t.Errorf("%s: got the warnings:\n%s", phase, text)
		}
		im, err := p.Image(s.Metadata, encode(t, statetable.ConfigRecord(mirrorstate.CredentialsResource, "old/security.protocol", "SSL").Record), nil)
		check(t, err)
		state, _ := mirrorstate.Read(im, mirrorstate.State{})
		if !state.Mirrors["old"].Paused || state.Topics[eventsID].Phase != phase || mirrorstate.Credentials(im, "old")["security.protocol"] != "SSL" {
			t.Errorf("%s: got %+v", phase, state)
		}
		if got := mirrorstate.ResetOf(im, eventsID, 0); got.Offset != 25 {
			t.Errorf("%s: got the producer reset %+v", phase, got)
		}
		if got, _ := mirrorstate.Partitions.Get(im, key); got.Suspect == nil || (got.Stop != nil) != (phase == mirror.Promoted) {
			t.Errorf("%s: the partition's entry is %+v", phase, got)
		}
	}
}
