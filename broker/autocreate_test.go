package broker

import (
	"slices"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// TestDeletedTopicCooldown checks that a client that has not yet seen a deletion cannot auto-create the topic again during the cooldown.
func TestDeletedTopicCooldown(t *testing.T) {
	id := kafka.TopicID{1}
	fold := func(base *image.Image, r record.Record) *image.Image {
		im, err := image.Fold(base, base.At().Offset+1, 1, 0, []record.Message{{Record: r}})
		if err != nil {
			t.Fatal(err)
		}
		return im
	}
	with := fold(image.Empty(), &record.TopicRecord{Name: "gone", TopicID: id})
	without := fold(with, &record.RemoveTopicRecord{TopicID: id})
	again := fold(without, &record.TopicRecord{Name: "gone", TopicID: kafka.TopicID{2}})
	now := time.Now()
	for _, c := range []struct {
		name    string
		changes *image.Changes
		after   time.Duration
		made    []string
	}{
		{"new topic", image.Diff(image.Empty(), with), 0, []string{"gone", "other"}},
		{"during the cooldown", image.Diff(with, without), deleteCooldown - 1, []string{"other"}},
		{"after the cooldown", image.Diff(with, without), deleteCooldown, []string{"gone", "other"}},
		{"unchanged", image.Diff(with, with), 0, []string{"gone", "other"}},
		{"already recreated", image.Diff(with, again), 0, []string{"other"}},
	} {
		a := &autoCreate{creating: map[string]chan struct{}{}, cooldowns: map[string]time.Time{}}
		a.deleted(c.changes, now)
		if mine, _ := a.claim([]string{"gone", "other"}, now.Add(c.after)); !slices.Equal(mine, c.made) {
			t.Errorf("%s: got topics to create %v, want %v", c.name, mine, c.made)
		}
	}
}

// TestConcurrentAutoCreateSendsOneRequest checks that a second caller waits for the creation that the first caller started.
func TestConcurrentAutoCreateSendsOneRequest(t *testing.T) {
	a := &autoCreate{creating: map[string]chan struct{}{}, cooldowns: map[string]time.Time{}}
	mine, others := a.claim([]string{"a", "b"}, time.Now())
	if len(mine) != 2 || len(others) != 0 {
		t.Fatalf("first caller creates %v and waits for %d, want [a b] and 0", mine, len(others))
	}
	if mine, others = a.claim([]string{"b", "c"}, time.Now()); !slices.Equal(mine, []string{"c"}) || len(others) != 1 {
		t.Errorf("second caller creates %v and waits for %d, want [c] and 1", mine, len(others))
	}
}
