package protocol

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// apacheAPI is a row of testdata/apis-*.tsv, which were generated from ApiMessageType.values() and ApiKeys in Apache Kafka's jars. The columns are
// key, name, lowest version, highest stable version, highest version, forwardable, clusterAction and listeners.
type apacheAPI struct {
	key, low, high int
	name           string
	forwardable    bool
	listeners      string
}

func apacheAPIs(t *testing.T, version string) (apis []apacheAPI) {
	data, err := os.ReadFile("testdata/apis-" + version + ".tsv")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		var a apacheAPI
		var unstable int
		var clusterAction bool
		f := strings.ReplaceAll(strings.TrimSpace(line), ", ", ",")
		if _, err := fmt.Sscan(f, &a.key, &a.name, &a.low, &a.high, &unstable, &a.forwardable, &clusterAction, &a.listeners); err != nil {
			t.Fatalf("%q: %v", f, err)
		}
		apis = append(apis, a)
	}
	return apis
}

func TestTableMatchesApacheKafka(t *testing.T) {
	apis := apacheAPIs(t, "4.4.0")
	if len(apis) != len(table) {
		t.Fatalf("got %d entries, Apache Kafka has %d", len(table), len(apis))
	}
	for _, want := range apis {
		a := &table[want.key]
		var l ListenerSet
		if strings.Contains(want.listeners, "BROKER") {
			l |= Broker | InterBroker
		}
		if strings.Contains(want.listeners, "CONTROLLER") {
			l |= Controller
		}
		if want.name == "DescribeLogDirs" {
			l |= Controller // kvorum controllers report their disk usage; Apache Kafka clients accept the additional API
		}
		if a.Name != want.name || int(a.Min) != want.low || int(a.Max) != want.high || a.Forwardable != want.forwardable || a.Listeners != l {
			t.Errorf("got entry %+v, Apache Kafka has %+v", a, want)
		}
		if a.AnnouncedMin != a.Min && (a.Key != 0 || a.AnnouncedMin != 0) { // KAFKA-18659
			t.Errorf("%s advertises an unexpected minimum version %d", a.Name, a.AnnouncedMin)
		}
	}
}

// For every API that a 3.9 node may send, there must be a version that both sides support.
func TestOldNodesFindAVersion(t *testing.T) {
	for _, old := range apacheAPIs(t, "3.9.2") {
		a := &table[old.key]
		if a.Max < a.Min || old.high < old.low || old.high < 0 {
			continue // ZooKeeper-mode request, or not stable in 3.9
		}
		if old.high < int(a.Min) || old.low > int(a.Max) {
			t.Errorf("%s: 3.9 supports versions %d-%d, kvorum supports %d-%d", a.Name, old.low, old.high, a.Min, a.Max)
		}
	}
}

func TestEveryRowIsComplete(t *testing.T) {
	for a := range APIs {
		if a.Max > kmsg.RequestForKey(int16(a.Key)).MaxVersion() {
			t.Errorf("%s version %d is not supported by kmsg", a.Name, a.Max)
		}
		for kind, set := range map[ListenerSet]ListenerSet{Broker: Broker | InterBroker, Controller: Controller} {
			r := a.Rule(kind)
			hasOperation, hasReason := r.Operation != 0 && r.Resource != 0, r.Reason != ""
			if served := a.Listeners&set != 0; served != (hasOperation || hasReason) || hasOperation && hasReason {
				t.Errorf("%s on listener kind %b has an invalid rule %+v", a.Name, kind, r)
			}
		}
		limit := 128
		if a.Key == Key(kmsg.StreamsGroupTopologyDescriptionUpdate) {
			limit = 131 // the estimate charges each 3-byte subtopology for the much larger struct of a global store
		}
		if n := a.Amplification(); n > limit {
			t.Errorf("%s may allocate %d times its size", a.Name, n)
		}
	}
	if _, ok := Lookup(-1); ok {
		t.Error("key -1 exists")
	}
	for _, a := range own {
		rule := a.Rule(a.Listeners)
		authorized := rule.Operation != 0 && rule.Resource != 0 || rule.Reason != ""
		if !slices.Contains([]ListenerSet{controllers, brokers, everywhere}, a.Listeners) || !authorized || a.Amplification() > 128 {
			t.Errorf("%s: %+v", a.Name, a)
		}
	}
}

// For every version, a request encoded by kmsg must match its shape up to the last byte, decode, and encode to the same bytes again.
func TestShapesAgreeWithKmsg(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for a := range APIs {
		for v := a.Min; v <= a.Max; v++ {
			for range 50 {
				req := kmsg.RequestForKey(int16(a.Key))
				fill(r, reflect.ValueOf(req), 0)
				req.SetVersion(v)
				body := req.AppendTo(nil)
				c := checker{src: body, structSize: a.structSize}
				if err := c.walk(a.shapes[v]); err != nil || c.at != len(body) {
					t.Fatalf("%s version %d: %v at %d of %d bytes", a.Name, v, err, c.at, len(body))
				}
				id := "client"
				frame := AppendRequest(nil, 7, &id, req)
				got, err := Decode(frame[4:])
				if err != nil {
					t.Fatal(err)
				}
				if got.CorrelationID != 7 || *got.ClientID != id || got.API != a || !bytes.Equal(got.Body.AppendTo(nil), body) {
					t.Fatalf("%s version %d: round trip of %+v returned %+v", a.Name, v, req, got.Body)
				}
			}
		}
	}
}

// Amplification returns the maximum number of bytes that decoding may allocate per byte of a request, ignoring unknown tags. It ranges from 20 to 131
// depending on the API, and is reached by a frame that consists only of the smallest elements. Checked.Cost is the
// bound for a specific frame, and is about 3 times the frame size for typical requests.
func (a *API) Amplification() int {
	worst := 1
	for _, s := range a.shapes {
		worst = max(worst, s.amplification(a.structSize))
	}
	return worst
}
