package metadata

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/admin/internal/conn"
	"kvorum/broker/quorumrecovery"
	dirfiles "kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// runRecovery returns the plan of a recovery, and the image with which the new quorum starts.
func runRecovery(t *testing.T, r *Recovery) (*RecoveryPlan, *image.Image) {
	t.Helper()
	plan, err := r.Run(t.Context(), conn.Access{})
	if err != nil {
		t.Fatal(err)
	}
	state, _, err := readCopy(plan.Written[0])
	if err != nil {
		t.Fatal(err)
	}
	return plan, state.Image
}

// TestRepeatedRecoveryFromOneBackupReusesNothing also reuses the output directory. The backup predates the first producer.
func TestRepeatedRecoveryFromOneBackupReusesNothing(t *testing.T) {
	a := onBroker().TopicID
	dir := dirWithLogs(t, 5, 5, a, "a-0")
	setEpoch := func(epoch kafka.LeaderEpoch) {
		write(t, filepath.Join(dir, "a-0", dirfiles.EpochsFile), fmt.Appendf(nil, "0\n1\n%d 0\n", epoch))
	}
	counters := func(im *image.Image) map[string]int64 {
		part := im.Partition(a, 0)
		return map[string]int64{
			"leader epoch": int64(part.LeaderEpoch), "partition epoch": int64(part.PartitionEpoch), "metadata epoch": int64(im.At().Epoch),
			"metadata offset": int64(im.At().Offset), "producer ID block": int64(im.ProducerIDs().Next) / 1000,
		}
	}
	r := &Recovery{Copies: []string{copyWith(t, 1, 5), dir}, To: t.TempDir()}
	previous := map[string]int64{}
	for round := range 3 {
		plan, im := runRecovery(t, r)
		if resumed, again := runRecovery(t, r); resumed.Recovery != plan.Recovery || fmt.Sprint(counters(again)) != fmt.Sprint(counters(im)) {
			t.Errorf("recovery %d starts at %v, but at %v after it is resumed", round, counters(im), counters(again))
		}
		for name, value := range counters(im) {
			if skipped := value - previous[name]; skipped < quorumrecovery.Jump/2 {
				t.Errorf("recovery %d raises the %s by only %d", round, name, skipped)
			}
		}
		previous = counters(im)
		setEpoch(im.Partition(a, 0).LeaderEpoch + 2)
	}
	setEpoch(math.MaxInt32)
	if _, err := r.Plan(t.Context(), conn.Access{}); err == nil || !strings.Contains(err.Error(), "a-0 on broker 5") {
		t.Errorf("a corrupt leader epoch: got %v", err)
	}
}

// TestRecoveryFromAnOlderCopySkipsAnEarlierRecovery finds the earlier recovery only in the latest copy.
func TestRecoveryFromAnOlderCopySkipsAnEarlierRecovery(t *testing.T) {
	backup, lost := copyWith(t, 1, 5), []kafka.BrokerID{5}
	to := t.TempDir()
	first, before := runRecovery(t, &Recovery{Copies: []string{backup}, Lost: lost, To: to})
	_, after := runRecovery(t, &Recovery{Copies: []string{backup, first.Written[0]}, Take: backup, Lost: lost, To: to})
	was, is := before.Partition(onBroker().TopicID, 0), after.Partition(onBroker().TopicID, 0)
	if is.LeaderEpoch < was.LeaderEpoch+quorumrecovery.Jump || after.At().Offset < before.At().Offset+quorumrecovery.Jump {
		t.Errorf("the first recovery has %+v at %+v, and the second has %+v at %+v", was, before.At(), is, after.At())
	}
}
