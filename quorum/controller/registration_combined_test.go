package controller

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// TestCombinedNodeRegistersAgain checks that the broker of a combined node that was killed can register without waiting for its previous session to
// expire, because the previous process cannot still be running. Any other broker has to wait.
func TestCombinedNodeRegistersAgain(t *testing.T) {
	for _, c := range []struct {
		name     string
		combined bool
		own      kafka.NodeID
		want     errcode.Code
	}{
		{"own broker", true, 1, errcode.None},
		{"another node's broker", true, 2, errcode.DuplicateBrokerRegistration},
		{"controller-only node", false, 1, errcode.DuplicateBrokerRegistration},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, image.MaxMetadataVersion, DefaultFeatures(image.MaxMetadataVersion))
			w.start(1)
			w.in.Settings.Combined, w.in.Settings.NodeID = c.combined, c.own
			again := w.registration(5, 2)
			again.BrokerID, again.LogDirs = 1, [][16]byte{dir(1, 0)}
			_, resp := RegisterBroker(w.in, again)
			if code := errcode.Code(resp.ErrorCode); code != c.want {
				t.Errorf("second registration: got %v, want %v", code, c.want)
			}
		})
	}
}
