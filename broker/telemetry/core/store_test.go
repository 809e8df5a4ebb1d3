package core

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/broker/telemetry/payload"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// fixture is a store with a clock. By default, one subscription requests all metrics every 10 seconds.
type fixture struct {
	*testing.T
	*Store
	now time.Time
}

const interval = 10 * time.Second

func newFixture(t *testing.T, limits Limits) *fixture {
	f := &fixture{t, NewStore(limits), time.Unix(1e9, 0)}
	f.subscribe(map[string]string{"metrics": "*", "interval.ms": "10000"})
	return f
}

func (f *fixture) subscribe(all ...map[string]string) {
	var parsed []config.ClientSubscription
	for _, configs := range all {
		s, err := config.ParseClientSubscription(configs)
		if err != nil {
			f.Fatal(err)
		}
		parsed = append(parsed, s)
	}
	f.SetSubscriptions(parsed)
}

func (f *fixture) wait(d time.Duration) { f.now = f.now.Add(d) }

// client returns the push of a client that has requested its subscription.
func (f *fixture) client(principal string, n int) Push {
	p := Push{
		Key:    Key{"User:" + principal, kafka.UUID{1, byte(n >> 8), byte(n)}},
		Client: Client{ClientID: fmt.Sprint("app-", n), SoftwareName: "java", SoftwareVersion: "4.3.1", Address: netip.MustParseAddrPort("192.0.2.1:5000")},
	}
	f.get(&p, errcode.None)
	return p
}

func (f *fixture) get(p *Push, want errcode.Code) Assignment {
	f.Helper()
	a, code := f.Get(f.now, p.Key, p.Client)
	if code != want {
		f.Fatalf("Get returned %v, want %v", code, want)
	}
	if code == errcode.None {
		p.SubscriptionID = a.ID
	}
	return a
}

func (f *fixture) push(p Push, want errcode.Code, totals ...payload.Total) {
	f.Helper()
	code := f.Admit(f.now, &p)
	if code != want {
		f.Fatalf("Admit returned %v, want %v", code, want)
	}
	if code == errcode.None {
		f.Record(f.now, &p, totals)
	}
}

func (f *fixture) retains(p Push) bool {
	_, ok := f.LastPush(f.now, p.Key)
	return ok
}

func terminating(p Push) Push {
	p.Terminating = true
	return p
}

func TestSubscriptionsAreCombined(t *testing.T) {
	f := newFixture(t, DefaultLimits(100))
	f.subscribe(
		map[string]string{"metrics": "b.,a.", "interval.ms": "600000"},
		map[string]string{"metrics": "b.,c.", "interval.ms": "2000", "match": `client_id=app-1,client_software_name=java,client_software_version=4\..*`},
		map[string]string{"metrics": "*", "match": "client_source_address=2001:db8:0:0:0:0:0:1,client_source_port=5.*"},
		map[string]string{"metrics": "d.", "match": "client_instance_id=" + kafka.UUID{4}.String()},
	)
	for i, c := range []struct {
		id, address string
		metrics     []string
		interval    time.Duration
	}{
		{"app-1", "192.0.2.1:1", []string{"a.", "b.", "c."}, 2 * time.Second},
		{"app-10", "192.0.2.1:1", []string{"a.", "b."}, defaultInterval},
		{"app", "[2001:db8::1]:5000", []string{"*", ""}, defaultInterval},
		{"app", "[2001:db8::1]:4000", []string{"a.", "b.", "d."}, defaultInterval},
	} {
		p := Push{Key: Key{ID: kafka.UUID{byte(i + 1)}}, Client: Client{c.id, "java", "4.3.1", netip.MustParseAddrPort(c.address)}}
		if a := f.get(&p, errcode.None); !slices.Equal(a.Metrics, c.metrics) || a.Interval != c.interval {
			t.Errorf("%s at %s: got %q every %v, want %q every %v", c.id, c.address, a.Metrics, a.Interval, c.metrics, c.interval)
		}
	}
}

func TestRequestsAreThrottled(t *testing.T) {
	f := newFixture(t, DefaultLimits(100))
	p := f.client("alice", 1)
	f.get(&p, errcode.ThrottlingQuotaExceeded)
	f.push(p, errcode.None) // The first push may be early.
	f.wait(interval / 2)
	f.push(p, errcode.ThrottlingQuotaExceeded)
	f.get(&p, errcode.ThrottlingQuotaExceeded)
	f.wait(interval/2 - time.Millisecond)
	f.push(p, errcode.None)
	f.push(terminating(p), errcode.None)
	for range 2 {
		f.wait(interval)
		f.push(p, errcode.InvalidRequest)
	}
}

func TestInvalidPushes(t *testing.T) {
	for i, c := range []struct {
		change        func(*Push)
		push, nextGet errcode.Code
	}{
		{func(p *Push) { p.SubscriptionID++ }, errcode.UnknownSubscriptionID, errcode.None},
		{func(p *Push) { p.Payload.Codec = 5 }, errcode.UnsupportedCompressionType, errcode.None},
		{func(p *Push) { p.Payload.Data = make([]byte, 101) }, errcode.TelemetryTooLarge, errcode.ThrottlingQuotaExceeded},
		{func(p *Push) { p.Key.ID = kafka.UUID{} }, errcode.InvalidRequest, errcode.ThrottlingQuotaExceeded},
		{func(p *Push) { p.Key.ID = kafka.UUID{15: 1} }, errcode.InvalidRequest, errcode.ThrottlingQuotaExceeded},
	} {
		f := newFixture(t, DefaultLimits(100))
		p := f.client("alice", i)
		changed := p
		c.change(&changed)
		f.push(changed, c.push)
		f.get(&p, c.nextGet)
	}
}

func TestClientsFollowSubscriptionChanges(t *testing.T) {
	f := newFixture(t, DefaultLimits(100))
	p := f.client("alice", 1)
	f.push(p, errcode.None)
	newFixture(t, DefaultLimits(100)).push(p, errcode.None) // Another broker accepts the same subscription ID.
	f.subscribe(map[string]string{"metrics": "a.", "interval.ms": "10000"})
	f.push(p, errcode.UnknownSubscriptionID)
	f.get(&p, errcode.None)
	f.push(p, errcode.None)

	f.subscribe()
	if a := f.get(&p, errcode.None); len(a.Metrics) > 0 || a.Interval != defaultInterval {
		t.Errorf("without a subscription, got %+v", a)
	}
	for range 4 {
		f.wait(defaultInterval)
		f.push(p, errcode.None, gauge("unrequested", 1))
	}
	if all := f.Instances(f.now); len(all) != 1 || all[0].Subscribed || f.retains(p) || len(f.Series(f.now)) > 0 {
		t.Errorf("a push is retained without a subscription: %+v", all)
	}
}

func TestPrincipalsHaveSeparateInstances(t *testing.T) {
	f := newFixture(t, DefaultLimits(100))
	alice, mallory := f.client("alice", 1), f.client("mallory", 1)
	alice.Payload.Data, mallory.Payload.Data = []byte("alice"), []byte("mallory")
	f.push(alice, errcode.None)
	f.wait(interval)
	f.push(terminating(mallory), errcode.None)
	if got, _ := f.LastPush(f.now, alice.Key); string(got.Data) != "alice" {
		t.Errorf("alice's push is %q", got.Data)
	}
	f.push(alice, errcode.None)
}

func TestInstancesExpire(t *testing.T) {
	f := newFixture(t, DefaultLimits(100))
	p := f.client("alice", 1)
	f.push(p, errcode.None, gauge("g", 1))
	if f.wait(minRetention); !f.retains(p) {
		t.Error("the instance expired early")
	}
	if f.wait(seriesRetention); f.Stats(f.now) != (Stats{}) || f.aggregates.labeled.shares.Used() > 0 {
		t.Errorf("the store is not empty: %+v", f.Stats(f.now))
	}
}

func TestAFloodEvictsOnlyItsOwnInstances(t *testing.T) {
	limits := Limits{PushBytes: 1 << 20, Instances: 20, Bytes: 200_000}
	for _, c := range []struct {
		victim, flooder, address string
		bytes                    int
	}{
		{"alice", "mallory", "192.0.2.1:1", 0},
		{"alice", "mallory", "192.0.2.1:1", 60_000},
		{"alice", "mallory", "192.0.2.1:1", 500_000},
		{"ANONYMOUS", "ANONYMOUS", "192.0.2.2:1", 0},
	} {
		f := newFixture(t, limits)
		var victims []Push
		for n := range 8 {
			victims = append(victims, f.client(c.victim, n))
			f.push(victims[n], errcode.None)
		}
		for n := range 100 {
			p := Push{Key: Key{"User:" + c.flooder, kafka.UUID{2, byte(n)}}, Client: Client{Address: netip.MustParseAddrPort(c.address)}}
			p.Payload.Data = make([]byte, c.bytes)
			f.get(&p, errcode.None)
			f.push(p, errcode.None)
			if s := f.Stats(f.now); s.Instances > limits.Instances || s.Bytes > limits.Bytes {
				t.Fatalf("%+v: the store exceeds its limits: %+v", c, s)
			}
		}
		if slices.ContainsFunc(victims, func(p Push) bool { return !f.retains(p) }) || f.Stats(f.now).Evictions == 0 {
			t.Errorf("%+v: the wrong instances were evicted: %+v", c, f.Stats(f.now))
		}
	}
}

func TestShortLivedClientsDoNotEvictPushes(t *testing.T) {
	f := newFixture(t, Limits{Instances: 4, Bytes: 40_000})
	running := f.client("alice", 0)
	f.push(running, errcode.None)
	for n := 1; n < 20; n++ {
		if p := f.client("alice", n); n%2 == 0 {
			f.push(terminating(p), errcode.None)
		}
	}
	if !f.retains(running) {
		t.Error("the running client was evicted")
	}
}

func gauge(name string, value float64) payload.Total {
	return payload.Total{Name: name, Kind: payload.Gauge, Sum: value, Max: value, Count: 1}
}

func counter(name string, kind payload.Kind, value float64) payload.Total {
	return payload.Total{Name: name, Kind: kind, Sum: value}
}

// expect checks the series, each given as "PRINCIPAL CLIENT METRIC VALUES".
func (f *fixture) expect(want ...string) {
	f.Helper()
	var got []string
	for _, s := range f.Series(f.now) {
		line := fmt.Sprint(s.Principal, " ", s.ClientID, " ", s.Metric, " ", s.Sum)
		if !s.Counter {
			line += fmt.Sprintf(" max=%v count=%d", s.Max, s.Count)
		}
		got = append(got, line)
	}
	if slices.SortFunc(got, cmp.Compare); !slices.Equal(got, want) {
		f.Errorf("got the series\n%q, want\n%q", got, want)
	}
}

func TestAggregatesFollowClients(t *testing.T) {
	f := newFixture(t, DefaultLimits(100))
	a, b := f.client("alice", 1), f.client("alice", 2)
	f.push(a, errcode.None, gauge("g", -3), counter("d", payload.Delta, 5), counter("c", payload.Cumulative, 100))
	f.push(b, errcode.None, gauge("g", -1), counter("d", payload.Delta, 1))
	f.expect("User:alice app-* c 0", "User:alice app-* d 6", "User:alice app-* g -4 max=-1 count=2")
	f.wait(interval)
	f.push(a, errcode.None, gauge("g", 2), counter("d", payload.Delta, 5), counter("c", payload.Cumulative, 130))
	f.expect("User:alice app-* c 30", "User:alice app-* d 11", "User:alice app-* g 1 max=2 count=2")
	f.push(terminating(a), errcode.None, gauge("g", 9), counter("d", payload.Delta, 1), counter("c", payload.Cumulative, 3))
	f.expect("User:alice app-* c 30", "User:alice app-* d 12", "User:alice app-* g -1 max=-1 count=1")
	f.wait(2*interval + gaugeGrace) // The second client has crashed.
	f.expect("User:alice app-* c 30", "User:alice app-* d 12")
	f.wait(seriesRetention)
	f.expect()
}

func TestSeriesOverflow(t *testing.T) {
	limits := DefaultLimits(100)
	limits.Series, limits.OverflowSeries = 1, 1
	f := newFixture(t, limits)
	for _, principal := range []string{"alice", "bob", "carol"} {
		f.push(f.client(principal, 1), errcode.None, counter("a\n", payload.Delta, 1))
	}
	f.push(f.client("dave", 1), errcode.None, gauge("b", 1), counter("c", payload.Change, -1))
	f.expect(`(other) (other) a\n 2`, `User:alice app-* a\n 1`)
	if s := f.Stats(f.now); s.Overflowed != 2 || s.Dropped != 2 {
		t.Errorf("got %+v, want 2 overflowed and 2 dropped metrics", s)
	}
}

func TestPrincipalsShareTheSeries(t *testing.T) {
	limits := DefaultLimits(100)
	limits.Series, limits.OverflowSeries = 2, 2
	f := newFixture(t, limits)
	push := func(principal string, n int, names string) {
		var totals []payload.Total
		for name := range strings.FieldsSeq(names) {
			totals = append(totals, counter(name, payload.Delta, 1))
		}
		f.push(f.client(principal, n), errcode.None, totals...)
	}
	push("mallory", 1, "a b c d e")
	f.expect("(other) (other) c 1", "(other) (other) d 1", "User:mallory app-* a 1", "User:mallory app-* b 1")
	push("alice", 1, "c x")
	push("mallory", 2, "a b c d e")
	f.expect("(other) (other) c 2", "(other) (other) x 1", "User:alice app-* c 1", "User:mallory app-* a 2")
}

// Prometheus rejects a series that appears twice, so texts that have the same label must share a series.
func TestLabelsAreBoundedAndUnique(t *testing.T) {
	f := newFixture(t, DefaultLimits(100))
	for n, name := range []string{strings.Repeat("\n", 255), strings.Repeat(`\n`, 100) + strings.Repeat("\n", 55)} {
		p := f.client("alice", n)
		p.Client.ClientID, p.Client.SoftwareName = strings.Repeat("é", 100+n), strings.Repeat("s", 100+n)
		f.push(p, errcode.None, counter(name, payload.Delta, 1))
	}
	f.expect("User:alice " + strings.Repeat("é", 62) + "... " + strings.Repeat(`\n`, 130) + `\... 2`)
}

func TestGroupsOmitInstanceNumbers(t *testing.T) {
	for id, want := range map[string]string{
		"producer-12": "producer-*", "s3-sink": "s3-sink", "feed": "feed", "web_7d9f8b6c4d": "web_*", "a\x1b\xff": `a\x1b\xff`,
		"app-0b9cafde-aaaa-4bbb-8ccc-0123456789ab-StreamThread-1-consumer": "app-*-StreamThread-*-consumer",
	} {
		f := newFixture(t, DefaultLimits(100))
		p := f.client("alice", 1)
		p.Client.ClientID = id
		f.push(p, errcode.None, counter("c", payload.Delta, 1))
		f.expect("User:alice " + want + " c 1")
	}
}
