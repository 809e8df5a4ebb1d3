package config

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/config/configdef"
)

// lines returns the non-comment lines of a testdata file.
func lines(t *testing.T, name string) []string {
	t.Helper()
	f, err := os.Open("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var all []string
	s := bufio.NewScanner(f)
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		if !strings.HasPrefix(s.Text(), "#") {
			all = append(all, s.Text())
		}
	}
	if err := s.Err(); err != nil {
		t.Fatal(err)
	}
	return all
}

var scopesOf = map[string]Scope{"node": ScopeNode, "dynbroker": ScopeCluster, "topic": ScopeTopic, "group": ScopeGroup, "client-metrics": ScopeClientMetrics}

// saferDefaults are the defaults that deliberately differ from Apache Kafka's.
var saferDefaults = map[string]string{"default.replication.factor": "3", "flush.messages": "1", "log.flush.interval.messages": "1"}

// TestRegistryMatchesApacheKafka compares every config definition with Apache Kafka's ConfigDef.
func TestRegistryMatchesApacheKafka(t *testing.T) {
	seen := make(map[*Key]bool)
	var order = make(map[string][]string)
	for _, line := range lines(t, "apache-4.4.0-keys.tsv") {
		f := strings.Split(line, "\t")
		k, ok := Lookup(scopesOf[f[0]], f[1])
		if !ok {
			t.Errorf("%s config %s is missing", f[0], f[1])
			continue
		}
		seen[k] = true
		order[f[0]] = append(order[f[0]], f[1])
		valid := ""
		if _, later := k.Valid.(configdef.NotInternal); k.Valid != nil && !later { // Apache Kafka applies that rule outside its ConfigDef
			valid = k.Valid.String()
		}
		deflt := "-"
		if k.Default.Required() {
			deflt = "required"
		} else if k.Default.Set() {
			deflt = "=" + k.Default.Text
		}
		got := []string{k.Type.String(), deflt, valid, strconv.FormatBool(k.Internal), extra(f[0], k)}
		want := slices.Delete(slices.Clone(f[2:]), 2, 3) // kvorum does not record the importance
		if want[2] == "non-null string" {
			want[2] = ""
		}
		if safer, ok := saferDefaults[f[1]]; ok {
			want[1] = "=" + safer
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s config %s:\n got %q\nwant %q", f[0], f[1], got, want)
		}
	}
	for _, scope := range []string{"topic", "group"} { // validation order must match
		for i, k := range Keys(scopesOf[scope]) {
			if !k.OnlyIfSet && k.Name != order[scope][i] {
				t.Errorf("%s config %d is %s, want %s as in Apache Kafka", scope, i, k.Name, order[scope][i])
			}
		}
	}
	for _, scope := range scopesOf {
		for _, k := range Keys(scope) {
			if !seen[k] && !unknownToApache(k.Name) && !k.OnlyIfSet {
				t.Errorf("%s is not an Apache Kafka config", k.Name)
			}
		}
	}
}

// unknownToApache reports whether a config is absent from AbstractKafkaConfig because it belongs to a plugin or to kvorum, or has been removed.
func unknownToApache(name string) bool {
	_, gone := Removed(name)
	return gone || name == "super.users" || name == "allow.everyone.if.no.acl.found" || strings.HasPrefix(name, "kvorum.")
}

// extra formats a config's synonyms or update mode as in the recording.
func extra(scope string, k *Key) string {
	var parts []string
	switch scope {
	case "topic":
		for _, f := range k.Fallback {
			unit := map[int64]string{0: "1", 60_000: "60000", 3_600_000: "3600000"}[f.Unit]
			parts = append(parts, f.Name+"*"+unit)
		}
		if parts == nil {
			return ""
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case "group":
		if k.Fallback == nil {
			return ""
		}
		return "Optional[" + k.Fallback[0].Name + "]"
	case "client-metrics":
		return ""
	}
	switch {
	case k.Scopes&ScopeCluster != 0:
		return "cluster-wide"
	case k.Scopes&ScopeBroker != 0:
		return "per-broker"
	}
	return ""
}

// TestValidationMatchesApacheKafka replays recorded configs and compares the result with Apache Kafka's.
func TestValidationMatchesApacheKafka(t *testing.T) {
	counts := map[string]int{}
	for _, line := range lines(t, "apache-4.3.1-validation.txt") {
		var c struct {
			S, N, E, K string
			C, O       map[string]string
			R          bool
		}
		if err := json.Unmarshal([]byte(line), &c); err != nil {
			t.Fatal(err)
		}
		l := Layers{}
		if c.R {
			l.Static = map[string]string{"remote.log.storage.system.enable": "true"}
		}
		var err error
		switch c.S {
		case "TOPIC":
			err = ValidateTopicChange(c.O, c.C, l)
		case "GROUP":
			err = ValidateGroup(c.C, l)
			if name, _, ok := strings.Cut(c.E, " must be "); ok && strings.Contains(c.E, " than or equal to group.") {
				if r := l.GroupRanges()[name]; name != "streams.num.standby.replicas" { // 4.4 reports the numeric bounds
					c.E = fmt.Sprintf("%s must be in the range %d to %d inclusive.", name, r[0], r[1])
				} else {
					c.E = fmt.Sprintf("%s must be less than or equal to %d", name, r[1])
				}
			}
		case "CLIENT_METRICS":
			err = ValidateClientMetrics(c.N, c.C)
		case "BROKER_NAME":
			err = ValidateBrokerName(c.N)
		case "BROKER":
			scope := ScopeBroker
			if c.N == "" {
				scope = ScopeCluster
			}
			err = ValidateBroker(scope, c.C)
			if c.C["super.users"] != "" || c.C["allow.everyone.if.no.acl.found"] != "" {
				c.E, c.K = "Cannot update these configs dynamically: ["+slices.Sorted(maps.Keys(c.C))[0]+"]", "" // Apache Kafka accepts and ignores them
			}
		case "NODE":
			for name, text := range c.C {
				k, _ := Lookup(ScopeNode, name)
				_, err = k.Parse(text)
			}
		}
		counts[c.S]++
		got := ""
		if err != nil {
			got = strings.TrimSuffix(err.Error(), remoteDisabledAdvice)
			var rejected *Error
			if !errors.As(err, &rejected) {
				t.Fatalf("%s: %T", line, err)
			}
			if c.K != "" && (rejected.Kind == InvalidRequest) != (c.K == "InvalidRequestException") {
				t.Errorf("%s: unexpected error kind %d", line, rejected.Kind)
			}
		}
		if got != c.E {
			t.Errorf("%s\n got %q", line, got)
		}
	}
	for s, minimum := range map[string]int{"TOPIC": 500, "GROUP": 200, "CLIENT_METRICS": 40, "BROKER": 500, "NODE": 1000} {
		if counts[s] < minimum {
			t.Errorf("only %d test cases for %s", counts[s], s)
		}
	}
}

// TestDescribeMatchesApacheKafka compares the descriptions with the recorded DescribeConfigs responses of an Apache Kafka broker with the same
// configs. TestAPIsAndConfigsMatchLiveApacheKafka in integration/compat/responses checks that no other configs are described.
func TestDescribeMatchesApacheKafka(t *testing.T) {
	cluster := map[string]string{"log.retention.ms": "7777", "compression.type": "zstd", "my.secret.password": "x",
		"min.insync.replicas": "1", "log.roll.ms": "86400000"}
	l := Layers{
		Broker:  map[string]string{"log.retention.ms": "8888", "listener.name.plaintext.ssl.keystore.password": "pw", "foo.bar": "baz", "num.io.threads": "9"},
		Cluster: cluster,
		Static: map[string]string{
			"process.roles": "broker,controller", "node.id": "1", "broker.id": "1", "controller.quorum.voters": "1@127.0.0.1:33181",
			"listeners":                 "PLAINTEXT://127.0.0.1:33191,CONTROLLER://127.0.0.1:33181",
			"controller.listener.names": "CONTROLLER", "inter.broker.listener.name": "PLAINTEXT", "log.dirs": "/var/lib/kafka",
			"offsets.topic.replication.factor": "1", "log.retention.hours": "100", "log.retention.bytes": "5000000",
			"ssl.keystore.password": "topsecret", "custom.unknown.key": "x",
		},
	}
	got := map[string][]Entry{
		"TOPIC/t":           l.DescribeTopic(map[string]string{"retention.ms": "1234", "cleanup.policy": "compact,delete"}),
		"BROKER/1":          l.DescribeBroker(),
		"BROKER/":           DescribeCluster(cluster),
		"GROUP_CONFIG/g":    l.DescribeGroup(map[string]string{"consumer.session.timeout.ms": "50000"}),
		"CLIENT_METRICS/cm": DescribeClientMetrics(map[string]string{"interval.ms": "1000", "metrics": "*"}),
	}
	type row struct {
		Scope, Resource, Name string
		Value                 *string
		Source                Source
		Sensitive, ReadOnly   bool
		Type                  Type
		Synonyms              [][3]any
	}
	for _, line := range lines(t, "apache-4.3.1-described.txt") {
		var want row
		if err := json.Unmarshal([]byte(line), &want); err != nil {
			t.Fatal(err)
		}
		id := want.Scope + "/" + want.Resource
		i := slices.IndexFunc(got[id], func(e Entry) bool { return e.Name == want.Name })
		if i < 0 {
			t.Errorf("%s %s is missing", id, want.Name)
			continue
		}
		e := got[id][i]
		r := row{want.Scope, want.Resource, e.Name, e.Value, e.Source, e.Sensitive, e.ReadOnly, e.Type, [][3]any{}}
		for _, s := range e.Synonyms {
			var value any
			if s.Value != nil {
				value = *s.Value
			}
			r.Synonyms = append(r.Synonyms, [3]any{s.Name, value, float64(s.Source)})
		}
		if want.Name == "log.retention.hours" {
			// kvorum does not reproduce this quirk: after a dynamic update, Apache Kafka reports the default as the value, although a synonym holds the
			// effective value.
			*want.Value = "100"
		}
		if safer, ok := saferDefaults[want.Name]; ok {
			*want.Value, want.Synonyms[0][1] = safer, safer
		}
		a, _ := json.Marshal(r)
		b, _ := json.Marshal(want)
		if string(a) != string(b) {
			t.Errorf("%s\n got %s\nwant %s", id, a, b)
		}
	}
}
