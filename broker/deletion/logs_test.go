package deletion

import (
	"testing"

	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
)

func TestStrayOfADeletedTopic(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Stray, *TopicDeletion)
		want   StrayVerdict
	}{
		"replica":                        {func(*Stray, *TopicDeletion) {}, RetainStray},
		"purged":                         {func(_ *Stray, d *TopicDeletion) { d.Purged = true }, RemoveStray},
		"no restore window":              {func(_ *Stray, d *TopicDeletion) { d.WindowMs = 0 }, RemoveStray},
		"written after the deletion":     {func(s *Stray, d *TopicDeletion) { s.HighestEpoch, d.Purged = 6, true }, KeepStray},
		"partition unknown at deletion":  {func(s *Stray, d *TopicDeletion) { s.HighestEpoch, d.LeaderEpoch = kafka.NoEpoch, kafka.NoEpoch }, KeepStray},
		"incomplete, within the window":  {func(s *Stray, _ *TopicDeletion) { s.Reason = StrayIncomplete }, KeepStray},
		"incomplete, after the window":   {func(s *Stray, d *TopicDeletion) { s.Reason, d.KnownMs = StrayIncomplete, 1000 }, RemoveStray},
		"reassigned before the deletion": {func(_ *Stray, d *TopicDeletion) { d.Restorable = false }, KeepStray},
	} {
		s, d := Stray{Reason: StrayUnassigned, Readable: true, LastEpoch: 4, HighestEpoch: 5}, TopicDeletion{LeaderEpoch: 5, Restorable: true, WindowMs: 1000}
		if c.change(&s, &d); JudgeDeletedStray(s, d) != c.want {
			t.Errorf("%s: got verdict %d, want %d", name, JudgeDeletedStray(s, d), c.want)
		}
	}
}

func TestStrayOfAReassignedPartition(t *testing.T) {
	type facts struct {
		Stray
		Assignment
		LeaderLog
	}
	for name, c := range map[string]struct {
		change func(*facts)
		want   StrayVerdict
	}{
		"committed on all replicas":        {func(*facts) {}, RemoveStray},
		"future log":                       {func(f *facts) { f.Reason = StrayFuture }, RemoveStray},
		"empty":                            {func(f *facts) { f.LastEpoch, f.LeaderLog = kafka.NoEpoch, LeaderLog{} }, RemoveStray},
		"a replica is out of sync":         {func(f *facts) { f.Complete = false }, KeepStray},
		"assignment is not newer":          {func(f *facts) { f.LeaderEpoch = 4 }, KeepStray},
		"quorum was recovered":             {func(f *facts) { f.LeaderEpoch = 1 + quorumrecovery.Jump }, KeepStray},
		"not committed yet":                {func(f *facts) { f.HighWatermark = 99 }, KeepStray},
		"leader knows no epochs":           {func(f *facts) { f.EpochEnd = kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset} }, KeepStray},
		"unreadable end":                   {func(f *facts) { f.Readable = false }, KeepStray},
		"incomplete":                       {func(f *facts) { f.Reason = StrayIncomplete }, KeepStray},
		"unknown origin":                   {func(f *facts) { f.Reason = StrayUnknown }, KeepStray},
		"found to be unique earlier":       {func(f *facts) { f.Unique = true }, KeepStray},
		"leader lacks the last records":    {func(f *facts) { f.EpochEnd.Offset = 99 }, KeepUniqueStray},
		"leader starts at the same offset": {func(f *facts) { f.Start = 10 }, RemoveStray},
		"leader starts later":              {func(f *facts) { f.Start = 11 }, RemoveStrayIfExpired},
		"leader's start is unknown":        {func(f *facts) { f.Start = kafka.NoOffset }, KeepStray},
		"leader lacks the epoch":           {func(f *facts) { f.EpochEnd.Epoch = 3 }, KeepUniqueStray},
	} {
		f := facts{
			Stray{Reason: StrayUnassigned, Readable: true, LastEpoch: 4, HighestEpoch: 4}, Assignment{LeaderEpoch: 5, Complete: true},
			LeaderLog{EpochEnd: kafka.EpochOffset{Epoch: 4, Offset: 100}, HighWatermark: 100},
		}
		c.change(&f)
		if got := JudgeSupersededStray(f.Stray, 10, 100, f.Assignment, f.LeaderLog); got != c.want {
			t.Errorf("%s: got verdict %d, want %d", name, got, c.want)
		}
	}
}

func TestStrayPrefixExpiresOnlyByRetentionOrOnRequest(t *testing.T) {
	if !(StrayPrefix{WrittenMs: 1000, Requested: true}).Expired(Policy{Ms: Unlimited, Bytes: Unlimited}, 1100) {
		t.Error("a prefix whose deletion was requested is retained")
	}
	prefix := StrayPrefix{WrittenMs: 1000, LaterBytes: 500}
	for policy, want := range map[Policy]bool{
		{Ms: Unlimited, Bytes: Unlimited}: false, {Ms: 100, Bytes: 501}: false, {Ms: 99, Bytes: Unlimited}: true, {Ms: Unlimited, Bytes: 500}: true,
	} {
		if got := prefix.Expired(policy, 1100); got != want {
			t.Errorf("%+v: got %t, want %t", policy, got, want)
		}
	}
}
