package core

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

const (
	modelTimeout = 1200
	modelSession = 9000
	// modelSlow is the maximum response time of a running process. modelHold is how long its Fetch long poll lasts.
	modelSlow, modelHold = 400, 500
)

// hangModel simulates a controller that watches brokers over a network. Processes pause and resume, machines are slow or partitioned, and the
// controller itself stalls for seconds. After a stall, the controller may run its timer before it drains its queue.
type hangModel struct {
	rnd     *rand.Rand
	now     int64
	watch   hangWatch
	image   *image.Image
	brokers []*modelBroker
	stalled int64 // the controller is stalled until this time
	late    []modelEvent
	queue   []func() string
	found   int
}

type modelEvent struct {
	at int64
	do func()
}

type modelBroker struct {
	id            kafka.BrokerID
	runs, reached bool
	since, linked int64 // when runs and reached last changed
	fetching      bool  // the next Fetch is in flight or in a long poll
	found         bool  // detected as hanging, with no contact since
	slow          int64
}

func newHangModel(t testing.TB, seed uint64) *hangModel {
	m := &hangModel{rnd: rand.New(rand.NewPCG(seed, 4))}
	delta := image.NewDelta(image.Empty())
	for id := range kafka.BrokerID(3) {
		if err := delta.ReplayAt(0, &record.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: 5}); err != nil {
			t.Fatal(err)
		}
		m.brokers = append(m.brokers, &modelBroker{id: id, runs: true, reached: true, slow: 1 + m.rnd.Int64N(modelSlow)})
	}
	m.image = delta.Apply(image.Position{})
	return m
}

func (m *hangModel) after(ms int64, do func()) { m.late = append(m.late, modelEvent{m.now + ms, do}) }

// step advances the model by one millisecond and returns any violation.
func (m *hangModel) step() string {
	m.now++
	m.disturb()
	due := m.late
	m.late = nil
	for _, e := range due {
		if e.at > m.now {
			m.late = append(m.late, e)
		} else {
			e.do()
		}
	}
	for _, b := range m.brokers {
		if !b.fetching && b.runs && b.reached {
			b.fetching = true
			m.after(b.slow, func() { m.fetch(b) })
		}
	}
	return m.control()
}

func (m *hangModel) disturb() {
	b := m.brokers[m.rnd.IntN(len(m.brokers))]
	switch m.rnd.IntN(4000) {
	case 0:
		b.runs, b.since = !b.runs, m.now
	case 1:
		b.reached, b.linked = !b.reached, m.now
	case 2:
		b.slow = 1 + m.rnd.Int64N(modelSlow)
	case 3:
		m.stalled = m.now + m.rnd.Int64N(3000)
	}
}

// fetch delivers a Fetch, unless the broker has paused or been partitioned since sending it.
func (m *hangModel) fetch(b *modelBroker) {
	if !b.runs || !b.reached {
		b.fetching = false
		return
	}
	m.queue = append(m.queue, func() string {
		b.found = false
		m.watch.steady(m.image.Broker(b.id), m.now, modelTimeout, modelSession)
		return ""
	})
	m.after(modelHold, func() { b.fetching = false })
}

// check simulates the dialer's liveness check.
func (m *hangModel) check(id kafka.BrokerID) {
	b, number := m.brokers[id], uint64(m.now)
	m.watch.checkStarted(Dial{Broker: id, Number: number})
	ev := Dialed{Broker: id, Epoch: 5, Number: number, Answers: []DialAnswer{{}}}
	startMs := m.now
	report := func() {
		m.queue = append(m.queue, func() string { return m.verify(b, startMs, ev) })
	}
	if !b.reached {
		m.after(1000, report)
		return
	}
	ev.Answers[0].Reached = "127.0.0.1:9092"
	if b.runs {
		m.after(b.slow, func() {
			ev.Answers[0].Responded = b.runs
			m.after(map[bool]int64{true: 0, false: LivenessTimeoutMs - b.slow}[b.runs], report)
		})
		return
	}
	m.after(LivenessTimeoutMs, report)
}

// verify checks a hang detection: the broker's machine must have been reachable, and its process must not have run continuously since the check
// started.
func (m *hangModel) verify(b *modelBroker, startMs int64, ev Dialed) string {
	if !m.watch.checkFinished(m.now, modelSession, ev) {
		return ""
	}
	m.watch.brokers[b.id].fenced, b.found = true, true
	m.found++
	switch {
	case ev.Answers[0].Reached == "":
		return fmt.Sprintf("%d ms: broker %d is partitioned but was declared hanging", m.now, b.id)
	case b.runs && b.since <= startMs:
		return fmt.Sprintf("%d ms: broker %d is running but was declared hanging", m.now, b.id)
	}
	return ""
}

// control runs the controller unless it is stalled.
func (m *hangModel) control() string {
	if m.now < m.stalled {
		return ""
	}
	tick := func() {
		for _, id := range m.watch.tick(m.image, m.now) {
			m.check(id)
		}
	}
	if m.rnd.IntN(2) == 0 {
		tick()
	}
	for _, handle := range m.queue {
		if problem := handle(); problem != "" {
			return problem
		}
	}
	m.queue = nil
	tick()
	return m.undetected()
}

// undetected checks that a hung process on a reachable machine is detected, provided that the controller is running.
func (m *hangModel) undetected() string {
	const within = modelSlow + 2*1000 + 2*(recheckMs+LivenessTimeoutMs)
	for _, b := range m.brokers {
		known := m.watch.brokers[b.id]
		if known == nil || b.runs || !b.reached || b.found {
			continue
		}
		if since := max(b.since, b.linked, m.stalled); m.now > since+known.timeoutMs+within {
			return fmt.Sprintf("%d ms: broker %d has been hanging since %d and was not detected", m.now, b.id, b.since)
		}
	}
	return ""
}

// findHang runs seeds until one finds a violation.
func findHang(t testing.TB, seeds int) (problem string, found int) {
	for seed := range seeds {
		m := newHangModel(t, uint64(seed))
		for range 60_000 {
			if problem := m.step(); problem != "" {
				return fmt.Sprintf("seed %d: %s", seed, problem), found
			}
		}
		found += m.found
	}
	return "", found
}

// TestRunningBrokerIsNeverDeclaredHanging simulates slow machines, network failures and controller stalls.
func TestRunningBrokerIsNeverDeclaredHanging(t *testing.T) {
	t.Parallel()
	problem, found := findHang(t, 10)
	if problem != "" {
		t.Fatal(problem)
	}
	if found < 20 {
		t.Errorf("only %d hangs were detected; the model has too little coverage", found)
	}
}

// TestHangTimeoutDoubles checks that the timeout doubles, up to the session timeout, each time a broker returns after being fenced for hanging.
func TestHangTimeoutDoubles(t *testing.T) {
	m := newHangModel(t, 0)
	var got []int64
	for range 5 {
		m.watch.steady(m.image.Broker(0), 0, modelTimeout, modelSession)
		got = append(got, m.watch.brokers[0].timeoutMs)
		m.watch.brokers[0].fenced = true
	}
	if want := []int64{1200, 2400, 4800, 9000, 9000}; !slices.Equal(got, want) {
		t.Errorf("got timeouts of %d ms, want %d", got, want)
	}
}
