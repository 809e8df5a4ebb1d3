package core

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/protocol/mirror"
	"kvorum/quorum/controller"
)

func TestRejectedBrokerWithoutMirrorsIsLoggedOnce(t *testing.T) {
	c := newBalancedCore(t, 4, 1, 0)
	entry := mirrorstate.Topics.Put(c.core.committed().TopicByName("topic-0").ID, mirror.Topic{Mirror: "m", Phase: mirror.Mirroring})
	if err := c.core.apply(controller.Decision{Records: []record.Message{entry}}); err != nil {
		t.Fatal(err)
	}
	req := &kmsg.BrokerRegistrationRequest{Version: 4, BrokerID: 9, ClusterID: c.core.cfg.Settings.ClusterID, LogDirs: [][16]byte{{0: 9}}}
	var notes []Note
	for range 2 {
		notes = append(notes, c.step(Request{ID: 1, Body: req, DeadlineMs: 1 << 60}).Notes...)
	}
	notes = slices.DeleteFunc(notes, func(n Note) bool { return !strings.Contains(n.Text, "does not support mirrors") })
	if len(notes) != 1 || !slices.Contains(notes[0].Attrs, "topic topic-0 is mirrored") || c.core.committed().Broker(9) != nil {
		t.Errorf("got %+v, want one line that names the topic", notes)
	}
}
