package raft

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lni/dragonboat/v4/statemachine"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
)

// TestRecordedCommands applies the golden commands of package rules to a real store, and checks that the results and the stored log match the
// recording.
func TestRecordedCommands(t *testing.T) {
	text, err := os.ReadFile("rules/testdata/commands.golden")
	if err != nil {
		t.Fatal(err)
	}
	var m *machine
	for i, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		word, rest, _ := strings.Cut(line, " ")
		switch word {
		case "base":
			var base kafka.LeaderEpoch
			if _, err := fmt.Sscan(rest, &base); err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			store, err := metadatalog.Open(filepath.Join(dir, "store"), metadatalog.Options{})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { store.Close() })
			if m, err = newMachine(store, dir, base); err != nil {
				t.Fatal(err)
			}
		case "log":
			if got := fmt.Sprintf("%x", sha256.Sum256((&testNode{t: t, store: m.store}).log())); got != rest {
				t.Errorf("line %d: the stored log differs from the recording", i+1)
			}
		default:
			var command []byte
			if _, err := fmt.Sscanf(word, "%x", &command); err != nil {
				t.Fatal(err)
			}
			before := bytes.Clone(command)
			out, err := m.Update([]statemachine.Entry{{Index: uint64(i + 1), Cmd: command}})
			if err != nil {
				t.Fatalf("line %d: %v", i+1, err)
			}
			r := out[0].Result
			if got := fmt.Sprintf("%d %x %x", r.Value, r.Data, m.state.Load().Encode(nil)); got != rest {
				t.Fatalf("line %d: got outcome %s, want %s", i+1, got, rest)
			}
			stored, err := storedState(m.store, m.base)
			if err != nil || stored != *m.state.Load() || m.store.AppliedIndex() != uint64(i+1) || !bytes.Equal(command, before) {
				t.Fatalf("line %d: the store has state %+v at index %d, %v", i+1, stored, m.store.AppliedIndex(), err)
			}
		}
	}
}
