package wal

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// corrupt changes the first occurrence of text in the WAL files.
func (f *fixture) corrupt(fsys vfs.FS, text string) {
	f.t.Helper()
	for _, path := range f.walFiles(fsys) {
		data, err := vfs.ReadStart(fsys, path, math.MaxInt64)
		f.must(err)
		if at := bytes.Index(data, []byte(text)); at >= 0 {
			data[at] ^= 0xff
			f.must(vfs.Replace(fsys, path, data))
			return
		}
	}
	f.t.Fatalf("the WAL does not contain %q", text)
}

// TestReplayReadsVersion1 pins the format, which every later release must read.
func TestReplayReadsVersion1(t *testing.T) {
	f := newFixture(t, "a-0")
	file, err := hex.DecodeString(
		"01020304050607087d4da32a00000000000000010000002e0103612d300100000000000000000000000000000000000000000000000000000000000000000000056f6c646572" +
			"0102030405060708e89d144c0000000000000002000000310203612d300103612d300100000000000000000000000000000000000000000000000000000000000000000000036e6577")
	f.must(err)
	f.must(createMark(f.mem, logDir))
	f.must(vfs.Replace(f.mem, logDir+"/kvorum-wal/00000000000000000001-0102030405060708.v1.wal", file))
	f.wantAfterPowerLoss("a-0", "new")
}

func TestReplayIgnoresATornLastCommit(t *testing.T) {
	f := newFixture(t, "a-0")
	f.commit("a-0", "first")
	f.commit("a-0", "second")
	disk := f.powerLoss()
	f.corrupt(disk, "second")
	if r, err := Replay(disk, logDir, ReplayOptions{}); err != nil || r.Restored != 1 || f.content(disk, "a-0") != "first" {
		t.Errorf("got %+v, %v and the content %q", r, err, f.content(disk, "a-0"))
	}
}

func TestReplayStopsAtCorruption(t *testing.T) {
	padding := strings.Repeat("x", 3000)
	for name, text := range map[string]string{"first commit": "first", "middle of a file": "second", "end of a file": "third"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "a-0", "b-0")
			f.commit("a-0", "first")
			f.commit("a-0", "second")
			f.commit("a-0", "third"+padding)
			f.commit("b-0", "later"+padding)
			disk := f.powerLoss()
			f.corrupt(disk, text)
			before := disk.String()
			if _, err := Replay(disk, logDir, ReplayOptions{}); !errors.Is(err, ErrCorrupt) || disk.String() != before {
				t.Fatalf("got %v, want ErrCorrupt and no change", err)
			}
			r, err := Replay(disk, logDir, ReplayOptions{SkipCorrupt: true})
			f.must(err)
			if !r.Corrupt || len(r.SetAside) != 2 || len(f.marks(disk)) > 0 || f.content(disk, "a-0") != "" || f.content(disk, "b-0") != "later"+padding {
				t.Errorf("got %+v and\n%s", r, disk)
			}
		})
	}
}

func TestSkipCorruptToleratesAnUnreadableSegment(t *testing.T) {
	f := newFixture(t, "a-0", "b-0")
	f.commit("a-0", "skipped")
	f.commit("a-0", "corrupted")
	f.commit("b-0", "later")
	disk := f.powerLoss()
	f.corrupt(disk, "corrupted")
	failing := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && op.Path == segmentPath(disk, logDir, "a-0", 0) {
			return errorfs.ErrInjected
		}
		return nil
	}))
	if r, err := Replay(failing, logDir, ReplayOptions{SkipCorrupt: true}); err != nil || r.Skipped != 1 || f.content(disk, "b-0") != "later" {
		t.Errorf("got %+v, %v and\n%s", r, err, disk)
	}
}

func TestReplayLeavesOtherLogsAlone(t *testing.T) {
	f := newFixture(t, "recreated-0", "removed-0", "intact-0")
	for _, log := range []string{"recreated-0", "removed-0", "intact-0"} {
		f.commit(log, "old")
	}
	f.must(syncSegment(f.mem, segmentPath(f.mem, logDir, "intact-0", 0)))
	disk := f.powerLoss()
	f.must(checkpoint.WriteTopicID(disk, logDir+"/recreated-0", kafka.TopicID{2}))
	f.must(disk.RemoveAll(logDir + "/removed-0"))
	r, err := Replay(disk, logDir, ReplayOptions{})
	if err != nil || r.Entries != 1 || r.Restored != 0 || r.Unmatched != 2 || f.content(disk, "recreated-0") != "" || strings.Contains(disk.String(), "removed") {
		t.Errorf("got %+v, %v and\n%s", r, err, disk)
	}
}

func TestDryRunChangesNothing(t *testing.T) {
	f := newFixture(t, "a-0")
	f.commit("a-0", "one")
	f.commit("a-0", "two")
	disk := f.powerLoss()
	before := disk.String()
	if r, err := Replay(disk, logDir, ReplayOptions{DryRun: true}); err != nil || r.Restored != 2 || r.RestoredBytes != 6 || disk.String() != before {
		t.Errorf("got %+v, %v and\n%s", r, err, disk)
	}
}

func TestReplayRejectsALaterFormat(t *testing.T) {
	f := newFixture(t, "a-0")
	f.must(createMark(f.mem, logDir))
	f.must(vfs.Replace(f.mem, logDir+"/"+DirName+"/00000000000000000001-0102030405060708.v2.wal", nil))
	if _, err := Replay(f.mem, logDir, ReplayOptions{SkipCorrupt: true}); err == nil || len(f.walFiles(f.mem)) != 1 {
		t.Errorf("got %v, want an error and no change", err)
	}
}

func TestReplayDetectsAnUnreadableOldestFile(t *testing.T) {
	f := newFixture(t, "a-0")
	for range 2 { // Each commit fills a file.
		f.commit("a-0", strings.Repeat("x", 3000))
	}
	disk := f.powerLoss()
	f.must(vfs.Replace(disk, f.files.path(f.files.written[0]), make([]byte, 4096)))
	if _, err := Replay(disk, logDir, ReplayOptions{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}
