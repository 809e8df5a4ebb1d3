package partitions

import (
	"errors"
	"strings"
	"testing"
	"time"

	"kvorum/admin/reassign"
)

// TestBalanceHint checks that the command adds its flags to the errors of package admin, which cannot name them because it has other callers.
func TestBalanceHint(t *testing.T) {
	for want, err := range map[string]error{
		"reassign its replicas to other brokers (--without 3,4)":      &reassign.MissingBrokersError{Brokers: []int32{3, 4}},
		"lower the replication factor (--topics orders --replicas 2)": &reassign.TooFewBrokersError{Topic: "orders", Partition: 1, Replicas: 3, Brokers: 2},
	} {
		if got := balanceHint(err); !strings.HasSuffix(got.Error(), want) || !errors.Is(got, err) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

// TestReassignProgressLine checks the progress line for reassignments of known and unknown size.
func TestReassignProgressLine(t *testing.T) {
	moves := []reassign.Move{
		{Topic: "a", From: []int32{1}, To: []int32{2, 3}, Bytes: 50 << 20}, {Topic: "b", From: []int32{1}, To: []int32{2}, Bytes: 100 << 20},
	}
	c := newReassignProgress(moves)
	now := time.Unix(1700000000, 0)
	left := []reassign.Moving{{Topic: "b", Bytes: 100 << 20, Copied: 0}, {Topic: "foreign"}}
	if left = c.own(left); len(left) != 1 {
		t.Fatalf("remaining reassignments: %+v", left)
	}
	if line := c.line(left, nil, now); line != "[##########..........] 1 of 2 partitions reassigned, 100.0 MiB of 200.0 MiB" {
		t.Error(line)
	}
	if line := newReassignProgress(moves).line(nil, moves[1:], now); line != "[##########..........] 1 of 2 partitions reassigned, 100.0 MiB of 200.0 MiB" {
		t.Errorf("with one reassignment not started: %s", line)
	}
	left[0].Copied = 50 << 20
	if line := c.line(left, nil,
		now.Add(5*time.Second)); line != "[###############.....] 1 of 2 partitions reassigned, 150.0 MiB of 200.0 MiB, 10.0 MiB/s, 5s left" {
		t.Error(line)
	}
	unknown := newReassignProgress([]reassign.Move{{Topic: "a", From: []int32{1}, To: []int32{2}, Bytes: -1}})
	if line := unknown.line([]reassign.Moving{{Topic: "a", Bytes: -1, Copied: -1}}, nil, now); line != "[....................] 0 of 1 partition reassigned" {
		t.Error(line)
	}
}
