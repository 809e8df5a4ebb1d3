package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestWriterSurvivesReadsButNotResets(t *testing.T) {
	part, writer := Part{Group: "g", Topic: kafka.TopicID{1}}, Writer{Epoch: 3, Known: true}
	for _, updates := range []int{0, 500} { // The state is stored in snapshots, or in updates.
		w := newWorld(t)
		w.config.Updates = updates
		w.topic(part.Topic, 1)
		leaderEpoch := int32(3)
		after := func(what string, q Op, want Writer) {
			q.Part, q.LeaderEpoch = part, leaderEpoch
			w.handle(Request([]Op{q}))
			for range 2 {
				w.state = New().(*state)
				for at, r := range w.log {
					if err := w.state.Load(kafka.Offset(at), -1, r.Key, r.Value); err != nil {
						t.Fatal(err)
					}
				}
				leaderEpoch++
				var got Result
				ParseResponse(w.handle(Request([]Op{{Type: Read, Part: part, LeaderEpoch: leaderEpoch}})), func(_ kafka.TopicID, _ int32, a Result) { got = a })
				if got.Err != nil || got.Writer != want {
					t.Errorf("after %s: got %+v, want writer %+v", what, got, want)
				}
			}
		}
		after("the initialization", Op{Type: Initialize}, Writer{})
		after("a write", Op{Type: Write, Start: 10, Writer: writer}, writer)
		after("a write by Apache Kafka", Op{Type: Write, Start: 20}, Writer{})
		after("another write", Op{Type: Write, Start: 30, Writer: writer}, writer)
		after("a reset", Op{Type: Initialize, Start: 500}, Writer{})
	}
}
