package clients

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	documents "kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

func TestMissingBrokersAreGaps(t *testing.T) {
	orders := func(broker int32) []Client {
		return []Client{{Identity: Identity{ClientID: "orders"}, Brokers: []int32{broker}, Connections: 1}}
	}
	report, err := merge([]result{
		{broker: 1, response: documents.Response{Clients: orders(1), InternalConnections: 2}},
		{broker: 2, response: documents.Response{Clients: orders(2), Omitted: 7}},
		{broker: 3, err: ErrNotSupported},
		{broker: 4, err: syscall.ECONNREFUSED},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []Gap{
		{2, GapTruncated, "broker 2 reported only 1 of its 8 matching clients: use a narrower filter"},
		{3, GapUnsupported, "broker 3 runs Apache Kafka or an older release of kvorum, and does not report its clients"},
		{4, GapFailed, "broker 4 did not report its clients: connection refused"},
	}
	if report.Complete || !slices.Equal(report.Gaps, want) || len(report.Clients) != 1 || report.Clients[0].Connections != 2 || report.InternalConnections != 2 {
		t.Errorf("got %+v, want one client with 2 connections and the gaps %+v", report, want)
	}
}

func TestNoResponseIsAnError(t *testing.T) {
	for want, failures := range map[string][]error{
		"no registered brokers":           nil,
		ErrNotSupported.Error():           {ErrNotSupported, ErrNotSupported},
		"broker 2: connection refused":    {ErrNotSupported, syscall.ECONNREFUSED},
		"DESCRIBE_CONFIGS on the cluster": {syscall.ECONNREFUSED, errcode.ClusterAuthorizationFailed.Err()},
	} {
		var results []result
		for i, err := range failures {
			results = append(results, result{broker: int32(i + 1), err: err})
		}
		_, err := merge(results)
		if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, ErrNotSupported) != (want == ErrNotSupported.Error()) {
			t.Errorf("%v: got %v, want %q", failures, err, want)
		}
	}
}

func TestSort(t *testing.T) {
	all := []Client{
		{
			Identity: Identity{ClientID: "a", Principal: "User:z", SoftwareVersion: "2.10.0"},
			Recent:   Activity{Requests: 100, LatencySumMicros: 1000, ThrottleMicros: 5}, Total: Activity{Failed: 9},
		},
		{Identity: Identity{ClientID: "b", Principal: "User:y", SoftwareVersion: "2.9.1"}, Recent: Activity{Requests: 1, LatencySumMicros: 500, BytesOut: 9}},
		{Identity: Identity{ClientID: "c", Principal: "User:y", SoftwareVersion: "2.9"}, Recent: Activity{Requests: 2, Failed: 1, BytesIn: 1}, Connections: 3},
	}
	names := func() (text string) {
		for _, c := range all {
			text += c.ClientID
		}
		return text
	}
	want := map[Order]string{
		ByClientID: "abc", ByPrincipal: "bca", BySoftware: "cba", ByConnections: "cab", ByRequests: "acb", ByBytes: "bca", ByLatency: "bac", ByErrors: "cab",
		ByThrottle: "abc",
	}
	for _, order := range Orders {
		if Sort(all, order, false); names() != want[order] {
			t.Errorf("by %s: got %s, want %s", order, names(), want[order])
		}
	}
	if Sort(all, ByErrors, true); names() != "abc" {
		t.Errorf("by total errors: got %s, want abc", names())
	}
}
