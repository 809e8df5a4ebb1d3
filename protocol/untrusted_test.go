package protocol

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestResponseShapesMatchTheDecoder checks every version that a connection can negotiate.
func TestResponseShapesMatchTheDecoder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for key, layout := range responseLayouts {
		api, _ := Lookup(key)
		for v := api.Min; v <= api.Max && (key != KeyAPIVersions || v == 0); v++ {
			for range 10 {
				sent, received := kmsg.ResponseForKey(int16(key)), kmsg.ResponseForKey(int16(key))
				fill(r, reflect.ValueOf(sent).Elem(), 0)
				sent.SetVersion(v)
				received.SetVersion(v)
				body := sent.AppendTo(nil)
				c := checker{src: body}
				if err := c.walk(layout.shapes[v]); err != nil || c.at != len(body) {
					t.Fatalf("%s version %d: the shape covers %d of %d bytes: %v", key, v, c.at, len(body), err)
				}
				if err := Untrusted(received).ReadFrom(body); err != nil || !bytes.Equal(received.AppendTo(nil), body) {
					t.Fatalf("%s version %d: the response does not survive decoding: %v", key, v, err)
				}
			}
		}
	}
}

func TestUntrustedResponsesAreBounded(t *testing.T) {
	groups := &kmsg.ListGroupsResponse{Version: 3}
	for name, body := range map[string][]byte{
		"4 billion tags":          {0, 0, 0, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0x0f},
		"a count beyond the data": {0, 0, 0, 0, 0, 0, 5, 1, 1, 0, 0},
	} {
		if err := Untrusted(groups).ReadFrom(body); !errors.Is(err, errCount) {
			t.Errorf("%s: got error %v", name, err)
		}
	}
	// Each group has two empty strings and one empty tagged field, for which kmsg allocates a map.
	costly := append([]byte{0, 0, 0, 0, 0, 0, 0x81, 0x80, 0x20}, bytes.Repeat([]byte{1, 1, 1, 0, 0}, 1<<19)...)
	if err := Untrusted(groups).ReadFrom(append(costly, 0)); err == nil || !strings.Contains(err.Error(), "bytes of memory") {
		t.Errorf("got error %v for a response that is costly to decode", err)
	}
	if err := Untrusted(&kmsg.HeartbeatResponse{}).ReadFrom([]byte{0, 0}); err == nil {
		t.Error("a response without a shape was decoded")
	}
}
