package backup

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"kvorum/broker/remote/backup/format"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// readable reports whether any chunk shows a key without the private key. All other objects must be readable.
func (w *world) readable(key string) (found bool) {
	w.t.Helper()
	for _, o := range w.logObjects() {
		data, err := Objects{Store: w.store, Root: w.objects().Root}.Get(w.t.Context(), o.Name(), format.MaxObjectBytes)
		if !errors.Is(err, ErrKey) || o.Kind != format.ChunkObject {
			check(w.t, err)
		}
		found = found || bytes.Contains(data, []byte(key))
	}
	return found
}

func choosing(choice config.Choice) func(*Config) {
	return func(c *Config) { c.Unencrypted = func() config.Choice { return choice } }
}

func reportsPartition(s *Service, kind problem.Kind) bool {
	return slices.ContainsFunc(s.Problems(), func(p problem.Problem) bool { return p.Kind == kind && slices.Contains(p.Partitions, "settings-0") })
}

func TestRecordsAreUploadedWithoutAKeyOnlyOnRequest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for i, step := range []struct {
		choice   config.Choice
		readable bool
		reports  problem.Kind
	}{
		{config.Undecided, false, problem.BackupIncomplete},
		{config.Allowed, true, ""},
		{config.Undecided, true, problem.BackupUnencrypted}, // This is also the state of a cluster that an earlier release has backed up.
		{config.Forbidden, false, problem.BackupIncomplete},
	} {
		key := "secret-" + string(rune('a'+i))
		w.write(kafka.Offset(i), key)
		s := w.broker(1, 0, choosing(step.choice))
		if w.backUpLogs(s); w.readable(key) != step.readable || w.readable("secret-a") != step.readable {
			t.Errorf("%+v: the bucket has %v", step, w.logObjects())
		}
		for _, kind := range []problem.Kind{problem.BackupIncomplete, problem.BackupUnencrypted} {
			if reportsPartition(s, kind) != (kind == step.reports) {
				t.Errorf("%+v: got the problems %+v", step, s.Problems())
			}
		}
	}
}

func TestBackupKeyReplacesUnencryptedRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.write(0, "secret")
	w.backUpLogs(w.broker(1, 0))
	s := w.broker(1, 0, choosing(config.Undecided), func(c *Config) { c.SecretsKey = &testKey().PublicKey })
	w.backUpLogs(s)
	w.backUpLogs(s)
	if w.latest("secret"); w.readable("secret") || len(s.Problems()) > 0 {
		t.Errorf("the record is readable in %v, or there are problems: %+v", w.logObjects(), s.Problems())
	}
	for _, choice := range []config.Choice{config.Undecided, config.Forbidden} { // The broker has lost its key.
		w.backUpLogs(w.broker(1, 0, choosing(choice)))
		if w.latest("secret"); w.readable("secret") {
			t.Errorf("choice %d: the record was uploaded unencrypted", choice)
		}
	}
}

func TestDeletedRecordsLeaveTheBackupOfAnIdlePartition(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		w := newWorld(t)
		s := w.broker(1, 0)
		w.write(0, "deleted")
		w.write(1, "same chunk")
		w.backUpLogs(s)
		w.write(2, "next chunk")
		w.backUpLogs(s)
		_, err := w.log.Deletions().DeleteRecordsTo(1)
		if check(t, err); restart {
			s = w.broker(2, 1)
		}
		w.backUpLogs(s)
		w.backUpLogs(s)
		if w.latest("same chunk", "next chunk"); w.readable("deleted") {
			t.Errorf("restart %t: the deleted record is still in %v", restart, w.logObjects())
		}
	}
}

// failures returns the problems other than the lack of a key.
func failures(s *Service) []problem.Problem {
	return slices.DeleteFunc(s.Problems(), func(p problem.Problem) bool { return p.Kind == problem.BackupIncomplete })
}
