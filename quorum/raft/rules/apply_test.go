package rules

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// TestGoldenOutcomes applies level 1 commands and compares the outcomes with a recording. Such commands exist in the logs of quorums that run older
// binaries, so each must always produce the same state and log.
func TestGoldenOutcomes(t *testing.T) {
	file, err := os.Open("testdata/commands.golden")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var s State
	var log []byte
	end := kafka.EpochOffset{}
	commands := 0
	lines := bufio.NewScanner(file)
	for n := 1; lines.Scan(); n++ {
		word, rest, _ := strings.Cut(lines.Text(), " ")
		switch word {
		case "base":
			var base kafka.LeaderEpoch
			if _, err := fmt.Sscan(rest, &base); err != nil {
				t.Fatal(err)
			}
			s, log, end = First(base), nil, kafka.EpochOffset{}
			continue
		case "log":
			if got := fmt.Sprintf("%x", sha256.Sum256(log)); got != rest {
				t.Errorf("line %d: the log (%d bytes) differs from the recording", n, len(log))
			}
			continue
		}
		b, err := hex.DecodeString(word)
		if err != nil {
			t.Fatal(err)
		}
		before, result := bytes.Clone(b), 2
		if c, err := DecodeCommand(b); err == nil {
			d, err := Apply(s, end, c)
			if err != nil {
				t.Fatalf("line %d: %v", n, err)
			}
			if result = 0; d.Accepted {
				result = 1
			}
			s, log = d.State, append(log, d.Batches...)
			for v := range batch.All(d.Batches) {
				end = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}
			}
		}
		outcome := fmt.Sprintf("%d %08x%08x%016x %x", result, uint32(s.Epoch), uint32(s.Leader), end.Offset, s.Encode(nil))
		if outcome != rest {
			t.Fatalf("line %d: got outcome %s, want %s", n, outcome, rest)
		}
		if !bytes.Equal(b, before) {
			t.Fatalf("line %d: Raft's copy of the command was modified", n)
		}
		commands++
	}
	if lines.Err() != nil || commands != 360 {
		t.Errorf("got %d commands, %v, want 360", commands, lines.Err())
	}
}

// TestLevels checks that a quorum starts at the first level and that a binary stops at a level that it does not support.
func TestLevels(t *testing.T) {
	s := First(0)
	if s.Level != 1 {
		t.Fatalf("a new quorum starts at level %d, which level 1 binaries cannot join", s.Level)
	}
	for level := FirstLevel; level <= Level+1; level++ {
		d, err := Apply(s, kafka.EpochOffset{}, Command{Kind: RaiseLevel, Level: level})
		if known := level <= Level; known != (err == nil) || d.Accepted != (known && level > FirstLevel) {
			t.Errorf("level %d after %d: %+v, %v", level, s.Level, d, err)
		}
		if err == nil {
			s = d.State
		}
	}
	if s.Level != Level {
		t.Errorf("got final level %d", s.Level)
	}
}
