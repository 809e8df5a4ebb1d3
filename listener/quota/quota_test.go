package quota

import (
	"bufio"
	"fmt"
	"math"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

var start = time.UnixMilli(1_700_000_000_000)

// TestRatesMatchApacheKafka compares every measurement with values recorded from Apache Kafka's classes.
func TestRatesMatchApacheKafka(t *testing.T) {
	f, err := os.Open("testdata/rates.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	var r rate
	var b bucket
	last, lines := -1, 0
	for scan := bufio.NewScanner(f); scan.Scan(); {
		var run, samples, length int
		var now int64
		var value, want, tokens float64
		var window int64
		if strings.HasPrefix(scan.Text(), "#") {
			continue
		}
		if _, err := fmt.Sscan(scan.Text(), &run, &samples, &length, &now, &value, &want, &window, &tokens); err != nil {
			t.Fatalf("%q: %v", scan.Text(), err)
		}
		if run != last {
			r, b, last = rate{}, bucket{}, run
		}
		w := Window{Samples: samples, Length: time.Duration(length) * time.Millisecond}
		r.record(w, value, now)
		b.spend(w, 500, value, now)
		got, gotWindow := r.measure(w, now)
		if math.Abs(got-want) > 1e-6 || gotWindow != window || math.Abs(b.refill(w, 500, now)-tokens) > 1e-6 {
			t.Fatalf("%q: got rate %v over %d ms and %v tokens", scan.Text(), got, gotWindow, b.tokens)
		}
		lines++
	}
	if lines < 400 {
		t.Errorf("compared only %d lines, want at least 400", lines)
	}
}

// part parses one part of an entity, either type=name or type= for the default.
func part(text string) record.QuotaEntity {
	kind, name, _ := strings.Cut(text, "=")
	e := record.QuotaEntity{EntityType: kind}
	if name != "" {
		e.EntityName = &name
	}
	return e
}

// limits builds Limits from lines such as "user=a client-id=b: key 5".
func limits(t testing.TB, lines ...string) *Limits {
	t.Helper()
	d := image.NewDelta(image.Empty())
	for _, line := range lines {
		entity, quota, _ := strings.Cut(line, ": ")
		r := &record.ClientQuotaRecord{}
		for text := range strings.FieldsSeq(entity) {
			r.Entity = append(r.Entity, part(text))
		}
		if _, err := fmt.Sscan(quota, &r.Key, &r.Value); err != nil {
			t.Fatal(err)
		}
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return FromImage(d.Apply(image.Position{}))
}

// TestPrecedence checks that removing a quota selects the next one in Kafka's order of precedence.
func TestPrecedence(t *testing.T) {
	lines := []string{
		"user=u client-id=c: producer_byte_rate 1", "user=u client-id=: producer_byte_rate 2", "user=u: producer_byte_rate 3",
		"user= client-id=c: producer_byte_rate 4", "user= client-id=: producer_byte_rate 5", "user=: producer_byte_rate 6",
		"client-id=c: producer_byte_rate 7", "client-id=: producer_byte_rate 8",
	}
	owners := []owner{
		{byUser: true, byClient: true, user: "u", client: "c"}, {byUser: true, byClient: true, user: "u", client: "c"}, {byUser: true, user: "u"},
		{byUser: true, byClient: true, user: "u", client: "c"}, {byUser: true, byClient: true, user: "u", client: "c"}, {byUser: true, user: "u"},
		{byClient: true, client: "c"}, {byClient: true, client: "c"},
	}
	for i := range lines {
		l := limits(t, lines[i:]...)
		bound, o, ok := l.find(Produce, "u", "c")
		if !ok || bound != float64(i+1) || o != owners[i] {
			t.Errorf("with %v: got bound %v for %+v", lines[i:], bound, o)
		}
		if _, _, ok := l.find(Fetch, "u", "c"); ok {
			t.Error("found a quota of a different kind")
		}
	}
	for i, want := range []float64{3, 3, 3, 6, 6, 6, 0, 0} {
		if bound, _, ok := limits(t, lines[i:]...).find(Produce, "u", ""); bound != want || ok != (want > 0) {
			t.Errorf("with %v: got bound %v for a client without an ID", lines[i:], bound)
		}
	}
	l := limits(t, lines[0], lines[2], lines[6])
	for client, want := range map[[2]string]float64{{"u", "c"}: 1, {"u", "d"}: 3, {"v", "c"}: 7, {"v", "d"}: 0} {
		if bound, _, _ := l.find(Produce, client[0], client[1]); bound != want {
			t.Errorf("%v: got %v, want %v", client, bound, want)
		}
	}
}

// TestQuotaSharing checks that clients share a rate exactly if they share a quota.
func TestQuotaSharing(t *testing.T) {
	q := New(DefaultWindow)
	q.Publish(limits(t, "user=u: consumer_byte_rate 100", "client-id=: consumer_byte_rate 100"))
	if wait := q.Record(Fetch, "u", "c", 900, start); wait != 0 {
		t.Error("throttled within the quota:", wait)
	}
	if wait := q.Record(Fetch, "u", "d", 900, start); wait == 0 {
		t.Error("another client ID of the same user was not throttled")
	}
	if wait := q.Record(Fetch, "v", "c", 900, start); wait != 0 {
		t.Error("another user was throttled:", wait)
	}
	if wait := q.Record(Fetch, "w", "c", 900, start); wait == 0 {
		t.Error("the same client ID of another user without a user quota was not throttled")
	}
	if wait := q.Record(Produce, "u", "c", 1e9, start); wait != 0 {
		t.Error("throttled without a quota:", wait)
	}
	if limit, ok := q.MaxPerWindow(Fetch, "u", "x"); !ok || limit != 1000 {
		t.Error(limit, ok)
	}
	if _, ok := q.MaxPerWindow(Produce, "u", "x"); ok {
		t.Error("got a limit for a kind without a quota")
	}
	if len(q.owners) != 2 {
		t.Errorf("%d rates are tracked, want 2", len(q.owners))
	}
}

// TestThrottleTimes follows Kafka's example of a single burst at 10 times the quota.
func TestThrottleTimes(t *testing.T) {
	q := New(DefaultWindow)
	q.Publish(limits(t, "user=: producer_byte_rate 100", "user=: request_percentage 10", "user=: controller_mutation_rate 2"))
	if wait := q.Record(Produce, "u", "", 10_000, start); wait != 90*time.Second {
		t.Error(wait) // a rate of 1000 over 10 s
	}
	q.Undo(Produce, "u", "", 10_000, start)
	if wait := q.Record(Produce, "u", "", 1000, start); wait != 0 {
		t.Error("undone usage still counts:", wait)
	}
	if wait := q.Record(RequestTime, "u", "", 100_000, start); wait != time.Second {
		t.Error("request time:", wait)
	}
	// The bucket holds 22 tokens. A strict request is granted in full as long as any are left.
	if wait, ok := q.Mutate("u", "", 26, true, start); wait != 0 || !ok {
		t.Error(wait, ok)
	}
	if wait, ok := q.Mutate("u", "", 1, true, start); wait != 2*time.Second || ok {
		t.Error(wait, ok)
	}
	if wait, ok := q.Mutate("u", "", 1, false, start); wait != 2500*time.Millisecond || !ok {
		t.Error(wait, ok)
	}
	if wait, ok := q.Mutate("u", "", 1, true, start.Add(2500*time.Millisecond)); wait != 0 || !ok {
		t.Error(wait, ok)
	}
}

func TestConnections(t *testing.T) {
	q := New(DefaultWindow)
	home, away := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("10.0.0.1")
	q.Publish(limits(t, "ip=127.0.0.1: connection_creation_rate 1", "ip=: connection_creation_rate 2"))
	for range 10 {
		if wait := q.Connect(home, start); wait != 0 {
			t.Error("throttled within the quota:", wait)
		}
	}
	for range 3 {
		if wait := q.Connect(home, start); wait != time.Second {
			t.Error("wrong throttle time over the quota:", wait)
		}
	}
	if wait := q.Connect(away, start); wait != 0 {
		t.Error("another address was throttled:", wait)
	}
	if wait := q.Connect(home, start.Add(12*time.Second)); wait != 0 {
		t.Error("rejected connections still count:", wait)
	}
	m := Meter{Window: DefaultWindow, Bound: 1}
	for i := range 12 {
		if wait := m.Record(1, start); (wait > 0) != (i >= 10) {
			t.Error(i, wait)
		}
	}
}

// TestThrottledClientStaysNearQuota checks that a client that honors its throttle times stays close to its quota.
func TestThrottledClientStaysNearQuota(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := Window{Samples: rapid.IntRange(2, 12).Draw(t, "samples"), Length: time.Duration(rapid.IntRange(100, 2000).Draw(t, "length")) * time.Millisecond}
		bound := rapid.Float64Range(1, 1e6).Draw(t, "bound")
		now, total, began := start.UnixMilli(), 0.0, start.UnixMilli()
		var r rate
		for range rapid.IntRange(1, 50).Draw(t, "requests") {
			now += rapid.Int64Range(0, 3000).Draw(t, "gap")
			value := rapid.Float64Range(0, 3*bound).Draw(t, "value")
			r.record(w, value, now)
			total += value
			now += r.throttle(w, bound, now).Milliseconds()
		}
		// In total, the client may use at most twice its quota plus one window's allowance, because a sliding window drops a whole sample at a time.
		if seconds := float64(now-began)/1000 + float64(w.Samples)*w.Length.Seconds(); total > 2*bound*seconds+3*bound {
			t.Fatalf("used %v in %v s with a bound of %v", total, seconds, bound)
		}
		if len(r.samples) > w.Samples+1 {
			t.Fatalf("too many samples: %d", len(r.samples))
		}
	})
}

// TestOwnersAreBounded checks that a peer cannot grow the tracked state by inventing client IDs.
func TestOwnersAreBounded(t *testing.T) {
	q := New(DefaultWindow)
	q.Publish(limits(t, "client-id=: producer_byte_rate 100"))
	for i := range 3 * maxOwners {
		q.Record(Produce, "u", fmt.Sprint(i), 1, start)
	}
	if len(q.owners) > maxOwners {
		t.Errorf("%d rates are tracked, more than the limit", len(q.owners))
	}
	for i := range 100 {
		q.Record(Produce, "u", fmt.Sprint("later", i), 1, start.Add(time.Hour))
	}
	if len(q.owners) > maxOwners/2 {
		t.Errorf("%d rates are tracked although almost all are idle", len(q.owners))
	}
}

func TestLongClientIDsAreThrottledButNotRetained(t *testing.T) {
	q := New(DefaultWindow)
	q.Publish(limits(t, "client-id=: producer_byte_rate 100"))
	long := strings.Repeat("c", 32_000)
	q.Record(Produce, "u", long+"1", 1e6, start)
	if same, other := q.Record(Produce, "u", long+"1", 1, start), q.Record(Produce, "u", long+"2", 1, start); same == 0 || other != 0 {
		t.Errorf("the client is throttled for %v, and another client for %v", same, other)
	}
	for o := range q.owners {
		if len(o.client) > maxClientBytes {
			t.Errorf("an entry retains a client ID of %d bytes", len(o.client))
		}
	}
}

func BenchmarkRecord(b *testing.B) {
	for name, l := range map[string]*Limits{"none": limits(b), "user": limits(b, "user=u: producer_byte_rate 1e12"),
		"default client": limits(b, "client-id=: producer_byte_rate 1e12")} {
		b.Run(name, func(b *testing.B) {
			q := New(DefaultWindow)
			q.Publish(l)
			b.ReportAllocs()
			now := start
			for b.Loop() {
				now = now.Add(time.Millisecond)
				q.Record(Produce, "u", "c", 1000, now)
			}
		})
	}
}
