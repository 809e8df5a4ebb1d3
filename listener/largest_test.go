package listener

import (
	"bytes"
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/testkit/testtier"
	"kvorum/protocol"
)

func answerEmpty(_ context.Context, r *Request) (Response, error) { return Reply(r.Response()), nil }

// enlarge fills a message as a large cluster would. Top-level lists, such as topics, groups or members, get count elements. Each element has ten
// partitions, and deeper lists have one element.
func enlarge(v reflect.Value, count int) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		enlarge(v.Elem(), count)
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "Version" && f.Name != "UnknownTags" {
				enlarge(v.Field(i), count)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(bytes.Repeat([]byte{7}, 512)) // an assignment or a record batch
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), count, count))
		within := 10
		if count <= within {
			within = 1
		}
		enlarge(v.Index(0), within)
		for i := 1; i < count; i++ { // the elements are equal, so they share their nested lists
			v.Index(i).Set(v.Index(0))
		}
	case reflect.String:
		v.SetString("orders-europe-0001")
	}
}

// TestLargeRequestsOfEachAPI checks that every API accepts the request that a cluster with 100,000 partitions or a group with 10,000 members would
// send. Kafka has no limit below socket.request.max.bytes.
func TestLargeRequestsOfEachAPI(t *testing.T) {
	t.Parallel()
	testtier.WithoutRace(t, "sending tens of megabytes to each API is too slow")
	listeners := map[protocol.ListenerSet]*Listener{}
	for _, kind := range []protocol.ListenerSet{protocol.Broker | protocol.InterBroker, protocol.Controller} {
		h := protocol.NewHandlers[Handler](kind)
		for _, key := range h.Unbound() {
			h.Bind(key, answerEmpty)
		}
		listeners[kind] = start(t, func(c *Config) { c.Handlers = h }, nil)
	}
	var frame []byte
	for kind, l := range listeners {
		c := dial(t, l)
		for _, key := range protocol.NewHandlers[Handler](kind).Unbound() {
			api, _ := protocol.Lookup(key)
			req := protocol.NewRequest(key)
			members := 10_000
			if key == protocol.Key(kmsg.StreamsGroupHeartbeat) || key == protocol.Key(kmsg.StreamsGroupTopologyDescriptionUpdate) {
				members = 500 // elements of one application's topology
			}
			enlarge(reflect.ValueOf(req).Elem(), members)
			req.SetVersion(api.Max)
			if envelope, ok := req.(*kmsg.EnvelopeRequest); ok {
				topics := kmsg.NewPtrCreateTopicsRequest()
				enlarge(reflect.ValueOf(topics).Elem(), 10_000)
				topics.Version = 7
				envelope.RequestData = protocol.AppendRequest(nil, 1, nil, topics)[4:]
			}
			frame = protocol.AppendRequest(frame[:0], 1, nil, req)
			_ = c.SetDeadline(time.Now().Add(time.Minute))
			if _, err := c.Write(frame); err != nil {
				t.Fatalf("%s of %d bytes: %v", key, len(frame), err)
			}
			if _, err := c.frame(); err != nil {
				checked, checkErr := protocol.Check(frame[4:])
				t.Errorf("%s of %d bytes with decoding cost %d: %v %v", key, len(frame), checked.Cost, err, checkErr)
				c = dial(t, l)
			}
		}
	}
}
