package record

import (
	"reflect"
	"testing"
)

// arrays maps each array field of a metadata record to the reason why it stays within a million elements. Apache Kafka 4.4 nodes refuse to read
// larger arrays, so one such record would stop all of them.
var arrays = map[string]string{
	"EndPoints":       "registrations have at most 1,000 (quorum/controller: maxRegistrationItems)",
	"Features":        "same limit as EndPoints",
	"LogDirs":         "same limit as EndPoints",
	"CordonedLogDirs": "same limit as EndPoints, also in heartbeats",

	"Replicas":               "registered brokers, each once (quorum/controller: manualReplicas, placeReplicas)",
	"ISR":                    "replicas",
	"RemovingReplicas":       "replicas",
	"AddingReplicas":         "replicas",
	"Directories":            "one for each replica",
	"EligibleLeaderReplicas": "replicas",
	"LastKnownELR":           "replicas",

	"Renewers": "requests have at most a million, each at least six bytes, and the record must fit in an 8 MiB batch (quorum/core: TestRecordLargerThanABatch)",
	"Entity":   "at most a user, a client ID and an IP address",
}

// TestArraysHaveLimits checks that every array field in a record has a documented bound.
func TestArraysHaveLimits(t *testing.T) {
	found := map[string]bool{}
	for key := range APIKey(100) {
		r := newRecord(key)
		if r == nil {
			continue
		}
		for _, f := range reflect.VisibleFields(reflect.TypeOf(r).Elem()) {
			if f.Type.Kind() != reflect.Slice || f.Type.Elem().Kind() == reflect.Uint8 || f.Name == "UnknownTags" {
				continue
			}
			if found[f.Name] = true; arrays[f.Name] == "" {
				t.Errorf("array %s of %s has no documented bound; add to arrays why it stays within a million elements", f.Name, r.RecordName())
			}
		}
	}
	for name := range arrays {
		if !found[name] {
			t.Errorf("no record has %s", name)
		}
	}
}
