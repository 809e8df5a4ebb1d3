package protocol_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/printable"
	"kvorum/protocol/clients"
)

func FuzzText(f *testing.F) {
	for _, seed := range []string{"", "orders", "\x1b[2J\n\xff\u202e", strings.Repeat("é", clients.MaxTextBytes), strings.Repeat("\x00", clients.MaxTextBytes/2)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		text := clients.Text(name)
		if len(text) > clients.MaxTextBytes || printable.Escape(text) != text || clients.Text(text) != text {
			t.Errorf("Text(%q) = %q, which is too long, not printable or not stable", name, text)
		}
	})
}

func TestTextKeepsLongNamesApart(t *testing.T) {
	prefix := strings.Repeat("x", 2*clients.MaxTextBytes)
	if clients.Text(prefix+"a") == clients.Text(prefix+"b") {
		t.Error("names that differ after the limit have the same text")
	}
}

func TestQuerySelects(t *testing.T) {
	id := clients.Identity{ClientID: `orders\n1`, Principal: "User:shop", Host: "10.0.0.7", Software: "librdkafka", SoftwareVersion: "2.3.0"}
	for _, c := range []struct {
		query clients.Query
		want  bool
	}{
		{clients.Query{}, true},
		{clients.Query{Filter: clients.Filter{ClientID: "orders"}}, false},
		{clients.Query{Filter: clients.Filter{ClientID: "orders*", Principal: "User:shop", Host: "10.0.*", Software: "librdkafka", SoftwareVersion: "2.*"}}, true},
		{clients.Query{Filter: clients.Filter{ClientID: "orders\n1"}}, true},
		{clients.Query{Filter: clients.Filter{ClientID: "orders\n*"}}, true},
		{clients.Query{Filter: clients.Filter{Principal: "User:sho"}}, false},
		{clients.Query{Filter: clients.Filter{Host: "10.0.0.70"}}, false},
		{clients.Query{Filter: clients.Filter{Software: "kgo"}}, false},
		{clients.Query{Filter: clients.Filter{SoftwareVersion: "1.*"}}, false},
		{clients.Query{ClientID: new(`orders\n1`)}, true},
		{clients.Query{ClientID: new("orders*")}, false},
		{clients.Query{ClientID: new("")}, false},
		{clients.Query{Client: &id}, true},
		{clients.Query{Client: &clients.Identity{ClientID: id.ClientID}}, false},
	} {
		if got := c.query.Selects(id); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.query, got, c.want)
		}
	}
}

func TestMergeDoesNotDependOnOrder(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	instance := kafka.UUID{1}
	part := func(broker int32) *clients.Client {
		n := int64(broker)
		activity := clients.Activity{Requests: n, Failed: 1, BytesIn: n, BytesOut: n, LatencySumMicros: 10 * n, LatencyMaxMicros: 10 * n, ThrottleMicros: n}
		return &clients.Client{
			Brokers: []int32{broker}, Connections: 1, ConnectedAt: at(n), LastRequestAt: at(n), LastPushAt: at(n), Recent: activity, Total: activity,
			Pushed: clients.Summary{Errors: new(float64(n))},
			Details: &clients.Details{
				Connections: []clients.Connection{{Broker: broker}}, APIs: []clients.API{{Name: "Fetch", Version: 12, Activity: activity}},
				Errors:    []clients.Error{{API: "Fetch", Name: "OFFSET_OUT_OF_RANGE", Count: n, LastAt: at(n)}},
				Instances: []clients.Instance{{ID: instance, Broker: broker, PushedAt: at(n)}}, OtherRequests: n, OmittedConnections: 1,
			},
		}
	}
	sum := clients.Activity{Requests: 3, Failed: 2, BytesIn: 3, BytesOut: 3, LatencySumMicros: 30, LatencyMaxMicros: 20, ThrottleMicros: 3}
	want := clients.Client{
		Brokers: []int32{1, 2}, Connections: 2, ConnectedAt: at(1), LastRequestAt: at(2), LastPushAt: at(2), Recent: sum, Total: sum,
		Pushed: clients.Summary{Errors: new(2.0)},
		Details: &clients.Details{
			Connections: []clients.Connection{{Broker: 1}, {Broker: 2}}, APIs: []clients.API{{Name: "Fetch", Version: 12, Activity: sum}},
			Errors:    []clients.Error{{API: "Fetch", Name: "OFFSET_OUT_OF_RANGE", Count: 3, LastAt: at(2)}},
			Instances: []clients.Instance{{ID: instance, Broker: 2, PushedAt: at(2)}}, OtherRequests: 3, OmittedConnections: 2,
		},
	}
	for _, order := range [][]int32{{1, 2}, {2, 1}} {
		var got clients.Client
		for _, broker := range order {
			got.Merge(part(broker))
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("order %v: got %+v with %+v, want %+v with %+v", order, got, got.Details, want, want.Details)
		}
	}
}
