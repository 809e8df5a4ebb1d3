package client

import (
	"strings"
	"testing"
	"time"

	"kvorum/admin/clients"
	documents "kvorum/protocol/clients"
)

func TestAnEmptyPushIsExplained(t *testing.T) {
	at := time.Unix(1e9, 0)
	c := &clients.Client{LastPushAt: at, Details: &clients.Details{
		Instances: []clients.Instance{{PushedAt: at}, {PushedAt: at, Metrics: []documents.Metric{{Name: "a"}}}, {}},
	}}
	if notes := describeNotes(c, true); len(notes) != 1 || !strings.Contains(notes[0], "contained no metrics") {
		t.Errorf("got the notes %q, want one about the empty push", notes)
	}
}
