package replica

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// TestUnconfirmedImageTouchesNoDirectory checks that a broker that starts from an unconfirmed image uses the existing logs, but does not create,
// delete or set aside any log until the image is confirmed.
func TestUnconfirmedImageTouchesNoDirectory(t *testing.T) {
	w, known := stopped(t, "kept", "deleted", "unknown")
	d := image.NewDelta(known)
	for _, r := range []string{"unknown"} {
		if err := d.Replay(removed(r)); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range []string{"moved-here"} {
		if err := errors.Join(d.Replay(topic(r)), d.Replay(partition(r, 0, self))); err != nil {
			t.Fatal(err)
		}
	}
	w.image = d.Apply(image.Position{Offset: known.At().Offset + 3})
	names := func() string {
		list, err := w.fs.List("/logs")
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(list, " ")
	}
	before := names()

	var logged strings.Builder
	w.ps.logger = slog.New(slog.NewTextHandler(&logged, nil))
	w.ps.MarkUnconfirmed()
	w.ps.Publish(image.Diff(image.Empty(), w.image), w.image)
	w.publish(removed("deleted"))
	w.mustProduce("kept", 1)
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "moved-here", 1).Err, errcode.KafkaStorageError)
	for _, name := range []string{"deleted-0", "unknown-0"} {
		if !strings.Contains(names(), name) {
			t.Errorf("%s was removed based on an unconfirmed image; got %s, had %s", name, names(), before)
		}
	}
	if strings.Contains(names(), "-stray") || strings.Contains(names(), "-delete") {
		t.Errorf("directories were renamed: %s", names())
	}
	if !w.ps.Unconfirmed() {
		t.Error("Unconfirmed() = false, want true")
	}
	// The condition is expected and resolves itself, so it is logged as a warning, not as an error.
	if !strings.Contains(logged.String(), "level=WARN") || strings.Contains(logged.String(), "level=ERROR") {
		t.Errorf("want a warning and no error for a partition that waits for a controller, got:\n%s", logged.String())
	}

	w.ps.Confirm()
	w.mustProduce("moved-here", 1)
	w.mustProduce("kept", 1)
	for _, name := range []string{"deleted", "unknown"} {
		if after := names(); strings.Contains(after+" ", name+"-0 ") || !strings.Contains(after, name+"-0.") {
			t.Errorf("%s was not set aside after the image was confirmed: %s", name, after)
		}
	}
	if w.ps.Unconfirmed() {
		t.Error("Unconfirmed() = true, want false")
	}
}

// TestUnconfirmedLeaderCausesNoOffsetReset checks that a broker that started without controllers tells a reader that is ahead of it to look for
// another leader, until the controllers confirm its leadership.
func TestUnconfirmedLeaderCausesNoOffsetReset(t *testing.T) {
	w, known := stopped(t, "orders")
	w.ps.MarkUnconfirmed()
	w.ps.Publish(image.Diff(image.Empty(), known), known)
	beyond, later := from("orders", 0, 4), from("orders", 0, 3)
	later.LastEpoch = 7
	request := func(want errcode.Code) {
		t.Helper()
		wantCode(t, w.fetch(consume(0), from("orders", 0, 3))[0].Err, errcode.None)
		wantCode(t, w.fetch(consume(0), from("orders", 0, -1))[0].Err, errcode.OffsetOutOfRange)
		wantCode(t, w.fetch(consume(0), beyond)[0].Err, want)
		wantCode(t, w.fetch(consume(0), later)[0].Err, want)
	}
	request(errcode.NotLeaderOrFollower)
	_, err := w.ps.known(tp("orders", 0)).EpochEnd(kafka.NoEpoch, 7)
	wantCode(t, err, errcode.NotLeaderOrFollower)
	w.ps.Confirm()
	request(errcode.OffsetOutOfRange)
}

// TestConfirmedBeforeTheFirstImage covers a confirmation that arrives before the first Publish.
func TestConfirmedBeforeTheFirstImage(t *testing.T) {
	w, known := stopped(t, "kept")
	d := image.NewDelta(known)
	if err := d.Replay(removed("kept")); err != nil {
		t.Fatal(err)
	}
	w.image = d.Apply(image.Position{Offset: known.At().Offset + 1})
	w.ps.MarkUnconfirmed()
	w.ps.Confirm()
	w.ps.Publish(image.Diff(image.Empty(), w.image), w.image)
	if all := w.dirs.All(); len(all) != 0 {
		t.Errorf("logs %v were not set aside", all)
	}
}

// TestAcksAllWhileUnconfirmed checks the option to reject acks=0 and acks=1. A stale leader loses such records when it learns of the new leader.
func TestAcksAllWhileUnconfirmed(t *testing.T) {
	for _, strict := range []bool{false, true} {
		w, _ := stopped(t, "orders")
		w.ps.acksAll = strict
		w.ps.MarkUnconfirmed()
		w.ps.Publish(image.Diff(image.Empty(), w.image), w.image)
		for _, acks := range []int16{0, 1} {
			if err := w.produce(ProduceOptions{Acks: acks}, "orders", 1).Err; !strict && err != nil {
				t.Errorf("acks=%d: %v", acks, err)
			} else if strict {
				wantCode(t, err, errcode.NotEnoughReplicas)
			}
		}
		if err := w.produce(ProduceOptions{Acks: -1, Timeout: testTimeout}, "orders", 1).Err; err != nil {
			t.Errorf("acks=all: %v", err)
		}
		w.ps.Confirm()
		w.mustProduce("orders", 1)
	}
}

func removed(name string) record.Record { return &record.RemoveTopicRecord{TopicID: topicID(name)} }
