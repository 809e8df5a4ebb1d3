package incarnation

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

var (
	fresh = kafka.UUID{15: 1}
	old   = kafka.UUID{15: 2}
	dirA  = kafka.DirectoryID{0: 1, 15: 10}
	dirB  = kafka.DirectoryID{0: 1, 15: 11}
)

// killed returns a directory in the state that kill -9 leaves it in.
func killed(path string, id kafka.DirectoryID) Directory {
	p := Place{Boot: "boot-1", Device: 7, Inode: 100, Born: 5, Mount: 20}
	return Directory{Path: path, ID: id, Place: p, CleanEpoch: kafka.NoBrokerEpoch,
		Record: &Record{ID: old, Epoch: 50, Previous: 30, Directories: []kafka.DirectoryID{dirA, dirB}, Place: p}}
}

func two(change func(a, b *Directory)) []Directory {
	a, b := killed("/a", dirA), killed("/b", dirB)
	if change != nil {
		change(&a, &b)
	}
	return []Directory{a, b}
}

func both(change func(*Directory)) []Directory {
	return two(func(a, b *Directory) { change(a); change(b) })
}

func clean(epoch kafka.BrokerEpoch) func(*Directory) {
	return func(f *Directory) { f.Clean, f.CleanEpoch = true, epoch }
}

// TestIncarnationAfterEachStart covers the directory states that a broker can find at startup. A resumed broker is incarnation old with epoch 50. A
// new incarnation reports the epoch whose data it has, or -1 for none.
func TestIncarnationAfterEachStart(t *testing.T) {
	const none = kafka.NoBrokerEpoch
	tests := []struct {
		name            string
		dirs            []Directory
		id              kafka.UUID
		epoch, previous kafka.BrokerEpoch
		why             string
	}{
		{"killed", two(nil), old, 50, 30, ""},
		{"stopped without controlled shutdown", both(clean(50)), old, 50, 30, ""},
		{"stopped without controlled shutdown, then rebooted", both(func(f *Directory) { clean(50)(f); f.Place.Boot, f.Place.Device = "boot-2", 8 }), old, 50, 30,
			""},
		{"killed during shutdown, one directory closed", two(func(a, _ *Directory) { clean(50)(a) }), old, 50, 30, ""},
		{"never received its epoch", both(func(f *Directory) { f.Record.Epoch = none }), old, none, 30, "never received"},
		{"controlled shutdown", both(func(f *Directory) { clean(50)(f); f.Record.ShutdownRequested = true }), fresh, none, 50, "requested a controlled shutdown"},
		{"killed after requesting controlled shutdown", both(func(f *Directory) { f.Record.ShutdownRequested = true }), fresh, none, 50,
			"requested a controlled shutdown"},
		{"power loss", both(func(f *Directory) { f.Place.Boot = "boot-2" }), fresh, none, 50, "machine rebooted"},
		{"power loss after clean shutdown of one directory", two(func(a, b *Directory) { clean(50)(a); a.Place.Boot, b.Place.Boot = "boot-2", "boot-2" }),
			fresh, none, 50, "/b: the machine"},
		{"restored copy", two(func(a, _ *Directory) { a.Place.Inode = 101 }), fresh, none, none, "a copy"},
		{"copy with the same inode", two(func(a, _ *Directory) { a.Place.Born = 6 }), fresh, none, none, "a copy"},
		{"different device", two(func(a, _ *Directory) { a.Place.Device = 8 }), fresh, none, none, "a copy"},
		{"copy after controlled shutdown", both(func(f *Directory) { clean(50)(f); f.Record.ShutdownRequested, f.Place.Inode = true, 101 }), fresh, none, 50,
			"a copy"},
		{"copy after clean stop without controlled shutdown", both(func(f *Directory) { clean(50)(f); f.Place.Inode = 101 }), fresh, none, none, "a copy"},
		{"wiped disk", two(func(a, _ *Directory) { a.Record = nil }), fresh, none, none, "does not record"},
		{"corrupt incarnation file", two(func(a, _ *Directory) { a.Record, a.ReadError = nil, "torn" }), fresh, none, none, "torn"},
		{"corrupt record", two(func(a, _ *Directory) { a.Record, a.ReadError = nil, "kvorum-incarnation: corrupt" }), fresh, none, none, "kvorum-incarnation"},
		{"failed disk", two(func(a, _ *Directory) { a.Unusable = "EIO" }), fresh, none, none, "EIO"},
		{"failed disk that came back", two(func(a, _ *Directory) { a.Record.Directories = []kafka.DirectoryID{dirA} }), fresh,
			none, none, "/b: directory was offline"},
		{"one disk has another epoch", two(func(a, _ *Directory) { a.Record.Epoch = 40 }), fresh, none, none, "with epoch"},
		{"one disk has another incarnation", two(func(a, _ *Directory) { a.Record.ID = kafka.UUID{15: 9} }), fresh, none, none, "incarnation"},
		{"controlled shutdown recorded in only one directory", two(func(a, _ *Directory) { a.Record.ShutdownRequested = true }), fresh, none, none, "incarnation"},
		{"shut down without a registration", both(clean(none)), fresh, none, none, "not registered"},
		{"shut down after a rejected registration", both(func(f *Directory) { clean(50)(f); f.Record.Epoch = none }), fresh, none, 50, "did not succeed"},
		{"shut down by another program", both(clean(90)), fresh, none, 90, "another program"},
		{"shut down with an outdated epoch", both(clean(30)), fresh, none, none, "another program"},
		{"clean shutdown of an earlier version", both(func(f *Directory) { clean(40)(f); f.Record = nil }), fresh, none, 40, "does not record"},
		{"earlier version killed", both(func(f *Directory) { f.Record = nil }), fresh, none, none, "does not record"},
		{"no boot ID", both(func(f *Directory) { f.Place = Place{} }), fresh, none, none, "does not report a boot ID"},
		{"no boot ID, controlled shutdown", both(func(f *Directory) { clean(50)(f); f.Record.ShutdownRequested, f.Place = true, Place{} }), fresh, none, 50,
			"does not report a boot ID"},
		{"separate metadata directory, rebooted", two(func(a, b *Directory) {
			clean(50)(a)
			b.Synced, a.Place.Boot, b.Place.Boot = true, "boot-2", "boot-2"
		}), old, 50, 30, ""},
		{"separate metadata directory, restored", two(func(a, b *Directory) { b.Synced, b.Place.Inode = true, 101 }), fresh, none, none, "/b: directory is a copy"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := Begin(true, test.dirs, fresh)
			if s.ID != test.id || s.Epoch != test.epoch || s.Previous != test.previous {
				t.Errorf("got incarnation %s with epoch %d, previous epoch %d (%s)", s.ID, s.Epoch, s.Previous, s.Reason)
			}
			if s.Resumes() != (s.Reason == "") || !strings.Contains(s.Reason, test.why) {
				t.Errorf("got reason %q, want %q", s.Reason, test.why)
			}
		})
	}
}

// TestAnUnprovenRestartVouchesOnlyForFlushedTopics checks what the controllers learn, and whether the broker may serve until then.
func TestAnUnprovenRestartVouchesOnlyForFlushedTopics(t *testing.T) {
	const none = kafka.NoBrokerEpoch
	all := &protocol.FlushedLogs{Epoch: 50}
	remount := func(f *Directory) { f.Place.Mount++ }
	lazy := func(f *Directory) { remount(f); f.Record.Unflushed.Topics = []string{"lazy"} }
	for name, test := range map[string]struct {
		change   func(*Directory)
		previous kafka.BrokerEpoch
		flushed  *protocol.FlushedLogs
		interim  bool
	}{
		"another mount or namespace": {remount, 50, all, true},
		"no unique mount IDs":        {func(f *Directory) { f.Place.Mount, f.Record.Place.Mount = 0, 0 }, 50, all, true},
		"a topic has opted out":      {lazy, none, &protocol.FlushedLogs{Epoch: 50, Except: []string{"lazy"}}, true},
		"the topics are unknown":     {func(f *Directory) { remount(f); f.Record.Unflushed.All = true }, none, nil, false},
		"during a shutdown":          {func(f *Directory) { remount(f); f.Record.ShutdownRequested = true }, 50, all, false},
		"reboot":                     {func(f *Directory) { f.Place.Boot = "boot-2" }, none, &protocol.FlushedLogs{Epoch: 50, Rebooted: true}, false},
		"a reboot is not forgotten": {
			func(f *Directory) { remount(f); f.Record.Epoch, f.Record.Doubt = none, Rebooted }, none, &protocol.FlushedLogs{Epoch: 30, Rebooted: true}, false,
		},
		"a loss is not forgotten": {func(f *Directory) { remount(f); f.Record.Epoch, f.Record.Previous = none, none }, none, nil, false},
	} {
		dirs := both(test.change)
		s, req := Begin(true, dirs, fresh), kmsg.NewPtrBrokerRegistrationRequest()
		s.Report(req)
		if s.ID != fresh || s.Resumes() || Intact(dirs) || kafka.BrokerEpoch(req.PreviousBrokerEpoch) != test.previous {
			t.Errorf("%s: got %+v, which reports the previous epoch %d", name, s, req.PreviousBrokerEpoch)
		}
		if got, ok := protocol.FlushedLogsIn(req); ok != (test.flushed != nil) || ok && fmt.Sprint(got) != fmt.Sprint(*test.flushed) {
			t.Errorf("%s: the registration states %+v, want %+v", name, got, test.flushed)
		}
		if serves, why := s.Serves(&Registration{ID: old, Epoch: 50, Same: true}); serves != test.interim {
			t.Errorf("%s: Serves returned %t, %q", name, serves, why)
		}
		if serves, _ := s.Serves(&Registration{ID: old, Epoch: 40, Same: true}); serves {
			t.Errorf("%s: the broker serves under another epoch", name)
		}
	}
}

func TestTooManyUnflushedTopicsCountAsAll(t *testing.T) {
	var u Unflushed
	for i := 0; !u.All; i++ {
		if size := len((&Record{Unflushed: u}).Append(nil)); size > 2*maxUnflushedBytes {
			t.Fatalf("the record has grown to %d bytes", size)
		}
		u = u.Union(Unflushed{Topics: []string{fmt.Sprintf("%0200d", i)}})
	}
}

// TestBeginDisabled checks that, as in Apache Kafka, every start is a new incarnation if the feature is disabled.
func TestBeginDisabled(t *testing.T) {
	for name, test := range map[string]struct {
		dirs     []Directory
		previous kafka.BrokerEpoch
	}{"killed": {two(nil), kafka.NoBrokerEpoch}, "stopped": {both(clean(50)), 50}, "one stopped": {two(func(a, _ *Directory) { clean(50)(a) }),
		kafka.NoBrokerEpoch}} {
		if s := Begin(false, test.dirs, fresh); s.ID != fresh || s.Resumes() || s.Previous != test.previous || s.Reason == "" {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestServesWithoutControllers(t *testing.T) {
	start := Start{ID: old, Epoch: 50, Previous: 30}
	good := Registration{ID: old, Epoch: 50, Same: true}
	with := func(change func(*Registration)) *Registration {
		r := good
		change(&r)
		return &r
	}
	tests := []struct {
		name  string
		start Start
		r     *Registration
		why   string // empty if the broker may serve
	}{
		{"valid", start, &good, ""},
		{"must register", Start{ID: fresh, Epoch: kafka.NoBrokerEpoch, Reason: "a power loss"}, &good, "a power loss"},
		{"not in the image", start, nil, "is not registered"},
		{"image predates the registration", start, with(func(r *Registration) { r.Epoch = 40 }), "with epoch 40"},
		{"image has a later registration", start, with(func(r *Registration) { r.ID, r.Epoch = fresh, 60 }), "with epoch 60"},
		{"fenced", start, with(func(r *Registration) { r.Fenced = true }), "fenced"},
		{"in controlled shutdown", start, with(func(r *Registration) { r.InControlledShutdown = true }), "controlled shutdown"},
		{"different listeners", start, with(func(r *Registration) { r.Same = false }), "listeners"},
	}
	for _, test := range tests {
		ok, why := test.start.Serves(test.r)
		if ok != (test.why == "") || !strings.Contains(why, test.why) {
			t.Errorf("%s: Serves returned %t, %q", test.name, ok, why)
		}
	}
}
