package broker

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/handler"
	"kvorum/broker/metadata"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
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
		a := newAutoCreate(nil, nil, metadata.NewVisible(), nil)
		a.deleted(c.changes, now)
		if got := slices.Sorted(maps.Keys(a.start(nil, topicsNamed("gone", "other"), nil, now.Add(c.after)))); !slices.Equal(got, c.made) {
			t.Errorf("%s: got topics to create %v, want %v", c.name, got, c.made)
		}
	}
}

func TestOneClientCannotBlockAutoCreation(t *testing.T) {
	a := newAutoCreate(nil, nil, metadata.NewVisible(), nil)
	starts := func(by *listener.Request, name string) bool {
		return len(a.start(by, topicsNamed(name), nil, time.Now())) == 1
	}
	client := &listener.Request{Request: &protocol.Request{}, Principal: protocol.Principal{Type: "User", Name: "mallory"}}
	for i := range maxCreating + 1 {
		if got := starts(client, strconv.Itoa(i)); got != (i < maxCreating) {
			t.Fatalf("creation %d started: %v", i, got)
		}
	}
	if a.finish(<-a.queue); !starts(client, "next") {
		t.Error("a finished creation still counts toward the limit")
	}
	if !starts(nil, "__consumer_offsets") {
		t.Error("the broker cannot create an internal topic")
	}
}

func topicsNamed(names ...string) (topics []kmsg.CreateTopicsRequestTopic) {
	for _, name := range names {
		topics = append(topics, kmsg.CreateTopicsRequestTopic{Topic: name})
	}
	return topics
}

// slowControllers takes five seconds to reject a request.
type slowControllers struct {
	handler.Controllers
	mu      sync.Mutex
	handled []string
}

func (s *slowControllers) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(5 * time.Second):
	}
	resp := kmsg.NewPtrCreateTopicsResponse()
	for _, t := range req.(*kmsg.CreateTopicsRequest).Topics {
		s.mu.Lock()
		s.handled = append(s.handled, t.Topic)
		s.mu.Unlock()
		resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{Topic: t.Topic, ErrorCode: int16(errcode.PolicyViolation)})
	}
	return resp, nil
}

// TestAutoCreationOutlivesItsRequest also checks that a second caller shares the creation that the first caller started, and that the
// first caller learns of failures after it has stopped waiting.
func TestAutoCreationOutlivesItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controllers := new(slowControllers)
		a := newAutoCreate(controllers, nil, metadata.NewVisible(), slog.New(slog.DiscardHandler))
		go a.run(t.Context())
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		failed := make(chan string, 4)
		report := func(topic, reason string) { failed <- topic + ": " + reason }
		a.CreateWithSettings(brief, nil, topicsNamed("a", "b"), report)
		if len(failed) > 0 {
			t.Errorf("got failure %q before the controller responded", <-failed)
		}
		a.CreateWithSettings(t.Context(), nil, topicsNamed("b", "c"), report)
		if len(failed) != 3 || !slices.Equal(controllers.handled, []string{"a", "b", "c"}) {
			t.Fatalf("got %d failures after requests for %v, want one request and one failure for each topic", len(failed), controllers.handled)
		}
		if got, want := <-failed, "a: "+errcode.PolicyViolation.Message(); got != want {
			t.Errorf("got failure %q, want %q", got, want)
		}
	})
}
