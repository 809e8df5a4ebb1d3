package guardrail

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

func TestInvalidRulesAreRejectedWithTheCause(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:                                     "it has no constraint",
		`{"mode":"audit"}`:                       "must be enforce or warn",
		`{"max_partitions":-1}`:                  "must not be negative",
		`{"max_partitions":1,"future":true}`:     "unknown field",
		`{"max_partitions":1} {}`:                "unexpected data",
		`{"description":"a\u001b[2J"}`:           "without control characters",
		`{"topics":["a b"]}`:                     "matches no topic",
		`{"principals":[""]}`:                    "empty pattern",
		`{"allowed_names":["^a.+$"]}`:            "or a /regular expression/",
		`{"allowed_names":["/a)(b/"]}`:           "unexpected )",
		`{"allowed_names":["/{user}.+/"]}`:       "cannot contain {user}",
		`{"allowed_names":["/[ab]{1,600}/"]}`:    "smaller repeat counts",
		`{"configs":{"retention.m":{"max":1}}}`:  "did you mean retention.ms?",
		`{"configs":{"retention.ms":{}}}`:        "either a range",
		`{"configs":{"segment.ms":{"max":1.5}}}`: "not a valid number",

		`{"configs":{"retention.ms":{"min":-1,"max":5}}}`:                  "-1 means unlimited",
		`{"configs":{"segment.ms":{"min":6,"max":5}}}`:                     "exceeds the maximum",
		`{"configs":{"cleanup.policy":{"max":1}}}`:                         "set a list of values",
		`{"configs":{"cleanup.policy":{"values":["shred"]}}}`:              "shred",
		`{"topics":["` + strings.Repeat("a", 257) + `"]}`:                  "longer than 256 bytes",
		`{"topics":[` + strings.Repeat(`"a",`, maxListItems) + `"a"]}`:     "the limit is 32",
		`{"principals":[` + repeated(32, "<") + `],"max_partitions":1234}`: "exceeds the limit of 16384",
	} {
		if _, err := decodeRule("r", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %v, want %q", text, err, want)
		}
	}
}

// repeated returns n JSON strings that consist of 200 copies of s.
func repeated(n int, s string) string {
	return strings.TrimSuffix(strings.Repeat(`"`+strings.Repeat(s, 200)+`",`, n), ",")
}

func TestGlobAgreesWithPathMatch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pattern, text := rapid.StringMatching(`[ab*]{1,6}`).Draw(t, "pattern"), rapid.StringMatching(`[ab]{0,7}`).Draw(t, "text")
		if want, _ := path.Match(pattern, text); glob(strings.Split(pattern, "*")).match(text) != want {
			t.Errorf("want %v", want)
		}
	})
}

func TestAllowedNames(t *testing.T) {
	r, err := compile(Rule{Name: "r", AllowedNames: []string{"{user}.*", "/v[0-9]+|shared/"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		principal, topic string
		want             bool
	}{
		{"User:alice", "alice.orders", true}, {"User:alice", "bob.orders", false}, {"User:*", "bob.orders", false},
		{"User:alice", "v12", true}, {"User:alice", "v12x", false}, {"User:alice", "not-shared", false},
	} {
		if got := r.allowsName(c.topic, c.principal); got != c.want {
			t.Errorf("%s creates %s: got %v", c.principal, c.topic, got)
		}
	}
}

func TestEveryTopicConfigCanBeConstrainedToItsDefault(t *testing.T) {
	for _, k := range config.Keys(config.ScopeTopic) {
		if k.Internal {
			continue
		}
		value := (&configConstraint{key: k.Name}).effective(nil, defaults{}).Value
		if c, err := newConfigConstraint(k.Name, Allowed{Values: []string{value.String()}}); err != nil || !c.permits(value) {
			t.Errorf("%s=%s: %v", k.Name, value, err)
		}
	}
}

func fold(t testing.TB, im *image.Image, records ...record.Message) *image.Image {
	next, err := image.Fold(im, im.At().Offset+1, 1, 0, records)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// ownedTopics returns an image with one rule, and n topics of User:a that have one partition each.
func ownedTopics(t testing.TB, n int, rule string) *image.Image {
	records := []record.Message{entryRecord(rulesResource, "r", &rule)}
	for i := range n {
		id := kafka.TopicID{0: 1, 13: byte(i >> 16), 14: byte(i >> 8), 15: byte(i)}
		one := []kafka.BrokerID{1}
		records = append(records, record.Message{Record: &record.TopicRecord{Name: fmt.Sprint("t", i), TopicID: id}},
			record.Message{Record: &record.PartitionRecord{TopicID: id, Replicas: one, ISR: one, Leader: 1}}, ownerRecord(id, "User:a"))
	}
	return fold(t, image.Empty(), records...)
}

func TestReportCountsTheViolationsThatItOmits(t *testing.T) {
	im := ownedTopics(t, maxListed+10, `{"min_replication_factor":2,"max_partitions_per_principal":7}`)
	d, err := Describe(im, nil, "User:ops", &Query{Check: true})
	if err != nil {
		t.Fatal(err)
	}
	if r := d.Report; len(r.Violations) != maxListed || r.OmittedViolations != 11 || r.Summaries[0].Violations != maxListed+11 || r.Violations[0].Value != "5010" {
		t.Errorf("got %d violations, %d omitted, %+v, first %+v", len(r.Violations), r.OmittedViolations, r.Summaries, r.Violations[0])
	}
}

func TestUndecodableRuleIsReportedAndDoesNotDisableOthers(t *testing.T) {
	im := fold(t, ownedTopics(t, 1, `{"protect_deletion":true}`), entryRecord(rulesResource, "later", new(`{"max_size":1}`)))
	d, err := Describe(im, nil, "User:a", &Query{})
	if err != nil || len(d.Rules) != 1 || len(d.Invalid) != 1 || d.Invalid[0].Name != "later" {
		t.Fatalf("got %+v, %v", d, err)
	}
	if err := NewChecker(im, nil, "User:a", nil).Delete("t0"); err == nil || fmt.Sprint(RulesIn(err.Message)) != "[r]" {
		t.Errorf("deletion: got %v", err)
	}
	if records, err := (&Change{Delete: "later"}).Records(im); err != nil || len(Names(fold(t, im, records...))) != 1 {
		t.Errorf("the undecodable rule was not deleted: %v", err)
	}
}

func TestUndecodableRuleKeepsItsDeletionProtection(t *testing.T) {
	for text, want := range map[string]bool{
		`{"protect_deletion":true,"topics":["t*"],"future":1}`:           true,
		`{"protect_deletion":true,"configs":{"future.ms":{"max":"1h"}}}`: true,
		`{"protect_deletion":true,"mode":"future"}`:                      true,
		`{"protect_deletion":true,"topics":["/future/"]}`:                true,
		`{"protect_del`: true,
		`{"protect_deletion":true,"topics":["other"],"future":1}`:        false,
		`{"protect_deletion":true,"except_principals":["a"],"future":1}`: false,
		`{"protect_deletion":true,"mode":"warn","future":1}`:             false,
		`{"max_partitions":1,"future":1}`:                                false,
	} {
		err := NewChecker(ownedTopics(t, 1, text), nil, "User:a", nil).Delete("t0")
		if (err != nil) != want || want && !strings.Contains(err.Message, "cannot decode") {
			t.Errorf("%s: got %v, want protected=%v", text, err, want)
		}
	}
}

func TestPreviewAppliesACandidateToPlannedChanges(t *testing.T) {
	candidate := &Rule{Name: "next", MinReplicationFactor: 2, MaxPartitionsPerPrincipal: 8, Configs: map[string]Allowed{"segment.ms": {Min: "10"}}}
	d, err := Describe(ownedTopics(t, 3, `{"protect_deletion":true}`), map[string]string{"num.partitions": "3"}, "User:a", &Query{
		Candidate: candidate,
		Planned: []Planned{
			{Name: "default"}, {Name: "fits", ReplicationFactor: 2}, {Name: "t0", Partitions: 2}, {Name: "exceeds", ReplicationFactor: 2},
			{Name: "t1", Configs: map[string]*string{"segment.ms": new("5")}}, {Name: "t2", Delete: true},
		},
	})
	want := map[string]string{"default": "requested 1, allowed at least 2", "exceeds": "requested 10, allowed at most 8", "t1": "segment.ms"}
	if err != nil || len(d.Rejected) != len(want) {
		t.Fatalf("got %+v, %v", d, err)
	}
	for topic, text := range want {
		if !strings.Contains(d.Rejected[topic], text) {
			t.Errorf("%s: got %q, want %q", topic, d.Rejected[topic], text)
		}
	}
}

// FuzzRule checks that a rule that is accepted can be evaluated, and is unchanged after it has been stored.
func FuzzRule(f *testing.F) {
	f.Add(`{"topics":["t*"],"except_principals":["ops"],"allowed_names":["{user}.*","/a+/"],"min_insync_replicas":2,"max_partitions_per_principal":1}`)
	f.Add(`{"configs":{"local.retention.ms":{"min":1,"max":-1},"min.cleanable.dirty.ratio":{"max":1e-1},"cleanup.policy":{"values":["delete,compact"]}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := decodeRule("r", text)
		if err != nil {
			return
		}
		d, failed := Describe(ownedTopics(t, 2, encode(r.Rule)), nil, "User:a", &Query{Check: true})
		if failed != nil || len(d.Rules) != 1 || !Equal(d.Rules[0], r.Rule) {
			t.Errorf("stored %+v, got %+v, %v", r.Rule, d, failed)
		}
	})
}

// BenchmarkCreate measures the check of a new topic when one principal owns many topics, and one shard has changed since the last request.
func BenchmarkCreate(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	im := ownedTopics(b, 100_000, `{"min_insync_replicas":1,"max_partitions_per_principal":200000}`)
	images := []*image.Image{im, fold(b, im, ownerRecord(im.TopicByName("t0").ID, "User:a"))}
	var cache Cache
	check := func(i int) {
		if err := NewChecker(images[i%2], nil, "User:a", &cache).Create(Topic{Name: "new", Partitions: 1, ReplicationFactor: 1}); err != nil {
			b.Fatal(err)
		}
	}
	check(1)
	for i := 0; b.Loop(); i++ {
		check(i)
	}
}
