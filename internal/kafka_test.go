package internal_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"testing"

	"kvorum/internal/kafka"
)

func TestUUIDText(t *testing.T) {
	// These strings were printed by Apache Kafka 3.9.2's own classes.
	for want, u := range map[string]kafka.UUID{
		"AAAAAAAAAAAAAAAAAAAAAA": kafka.DirectoryMigrating,
		"AAAAAAAAAAAAAAAAAAAAAQ": kafka.DirectoryUnassigned,
		"AAAAAAAAAAAAAAAAAAAAAg": kafka.DirectoryLost,
	} {
		if got := u.String(); got != want {
			t.Errorf("String() = %q, want %q", got, want)
		}
		back, err := kafka.ParseUUID(want + "==")
		if err != nil || back != u {
			t.Errorf("ParseUUID(%q) = %v, %v", want, back, err)
		}
		if !u.Reserved() {
			t.Errorf("%v is not reserved", u)
		}
	}
	if (kafka.UUID{15: 100}).Reserved() {
		t.Error("the ID with low half 100 is reserved")
	}
	for _, bad := range []string{"", "AA", "AAAAAAAAAAAAAAAAAAAAAAAA", "AAAAAAAAAAAAAAAAAAAA+A"} {
		if _, err := kafka.ParseUUID(bad); err == nil {
			t.Errorf("ParseUUID(%q) succeeded", bad)
		}
	}
}

func TestRandomUUID(t *testing.T) {
	seen := map[kafka.UUID]bool{}
	for range 1000 {
		u, err := kafka.RandomUUID(rand.Reader)
		if err != nil || u.Reserved() || u.String()[0] == '-' || seen[u] {
			t.Fatalf("RandomUUID() = %v, %v", u, err)
		}
		seen[u] = true
	}
	if _, err := kafka.RandomUUID(bytes.NewReader(nil)); err == nil {
		t.Error("RandomUUID without randomness succeeded")
	}
}

func TestUUIDJSONAndOrder(t *testing.T) {
	u := kafka.UUID{1}
	text, err := json.Marshal(u)
	if err != nil {
		t.Fatal(err)
	}
	var back kafka.UUID
	if err := json.Unmarshal(text, &back); err != nil || back != u {
		t.Fatalf("%s read back as %v, %v", text, back, err)
	}
	if err := json.Unmarshal([]byte(`"x"`), &back); err == nil {
		t.Error("an invalid ID was accepted")
	}
	if u.Compare(kafka.UUID{2}) >= 0 || u.Compare(u) != 0 || (kafka.UUID{2}).Compare(u) <= 0 {
		t.Error("Compare does not order by bytes")
	}
}

func TestTopicPartition(t *testing.T) {
	if got := (kafka.TopicPartition{Topic: "a-b", Partition: 12}).String(); got != "a-b-12" {
		t.Errorf("got %q, want a-b-12", got)
	}
}
