package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

const healthyLayout = "4:[4 5 6] 5:[5 6 4] 6:[6 4 5]"

// faultCluster is a controller with brokers whose IDs start at 4, each of which is the preferred leader of one partition.
type faultCluster struct {
	*soloCore
	// down holds the result of dialing each broker that has no contact with the controller.
	down map[kafka.BrokerID]DialAnswer
	// unreachable and disks hold the faults that each broker reports. An empty list of peers withdraws the earlier report.
	unreachable map[kafka.BrokerID][]kafka.BrokerID
	disks       map[kafka.BrokerID]protocol.DiskFaults
}

// newFaultCluster returns a cluster with brokers 4, 5 and 6.
func newFaultCluster(t *testing.T, minISR string, oldBrokers ...kafka.BrokerID) *faultCluster {
	c := newFaultClusterOf(t, 3, minISR, oldBrokers...)
	c.want(healthyLayout)
	return c
}

func newFaultClusterOf(t *testing.T, brokers int32, minISR string, oldBrokers ...kafka.BrokerID) *faultCluster {
	c := &faultCluster{soloCore: newSoloCore(t)}
	c.start(1, 1, func(cfg *Config) {
		cfg.Settings.FenceOnDeath, cfg.Settings.HangTimeoutMs, cfg.BalanceIntervalMs = true, 1200, 300_000
	})
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: &minISR}},
	}
	for i := range brokers {
		req := &kmsg.BrokerRegistrationRequest{
			Version: 4, BrokerID: 4 + i, ClusterID: c.core.cfg.Settings.ClusterID, IncarnationID: [16]byte{1, byte(i)}, PreviousBrokerEpoch: -1,
			Listeners: []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "localhost", Port: uint16(9092 + i)}},
			LogDirs:   [][16]byte{testDirectory(kafka.NodeID(4+i), 0)},
		}
		for _, f := range image.BrokerFeatures() {
			if f.Name != image.FeatureFastFailover || !slices.Contains(oldBrokers, kafka.BrokerID(4+i)) {
				req.Features = append(req.Features,
					kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion})
			}
		}
		c.send(req)
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: []int32{4 + i, 4 + (i+1)%brokers, 4 + (i+2)%brokers}})
	}
	c.run(500)
	c.send(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	return c
}

func (c *faultCluster) send(req kmsg.Request) { c.step(Request{Body: req, DeadlineMs: c.now + 1000}) }

// run lets the brokers fetch, send heartbeats, report faults and answer dials for the given time.
func (c *faultCluster) run(ms int64) {
	for until := c.now + ms; c.now < until; {
		c.now += protocol.FaultReportIntervalMs - faultCheckMs
		for b := range c.core.committed().Brokers() {
			if _, down := c.down[b.ID]; !down {
				c.contact(b)
			}
		}
		dials := c.dials
		c.dials = nil
		for _, d := range dials {
			answer, down := c.down[d.Broker]
			if !down {
				answer = DialAnswer{Reached: d.Addresses[0], Responded: true}
			}
			c.step(Dialed{Broker: d.Broker, Epoch: d.Epoch, Number: d.Number, Answers: []DialAnswer{answer}})
		}
		c.now += faultCheckMs
		c.step(Tick{})
	}
}

func (c *faultCluster) contact(b *image.Broker) {
	c.send(&kmsg.BrokerHeartbeatRequest{BrokerID: int32(b.ID), BrokerEpoch: int64(b.Epoch), CurrentMetadataOffset: int64(c.core.end())})
	c.step(Fetched{Replica: kafka.NodeID(b.ID), Offset: c.core.end(), Steady: true})
	r := protocol.FaultReport{Broker: b.ID, Epoch: b.Epoch, Disks: c.disks[b.ID]}
	for _, id := range c.unreachable[b.ID] {
		r.Unreachable = append(r.Unreachable, protocol.UnreachablePeer{Broker: id, Epoch: c.core.committed().Broker(id).Epoch, SilentMs: 1200})
	}
	if !r.Empty() || c.unreachable[b.ID] != nil {
		c.send(r.Request())
	}
}

// want checks the leader and ISR of each partition, followed by the fenced brokers.
func (c *faultCluster) want(layout string) {
	c.t.Helper()
	var got []string
	for _, p := range c.core.committed().TopicByName("t").Partitions() {
		got = append(got, fmt.Sprintf("%d:%v", p.Leader, p.ISR))
	}
	for b := range c.core.committed().Brokers() {
		if b.Fenced {
			got = append(got, fmt.Sprintf("fenced:%d", b.ID))
		}
	}
	if strings.Join(got, " ") != layout {
		c.t.Fatalf("got %s, want %s", strings.Join(got, " "), layout)
	}
}

type (
	dialResults = map[kafka.BrokerID]DialAnswer
	accusations = map[kafka.BrokerID][]kafka.BrokerID
	diskReports = map[kafka.BrokerID]protocol.DiskFaults
)

var (
	lowDisk = protocol.DiskFaults{Low: []kafka.DirectoryID{testDirectory(4, 0)}}
	stalled = protocol.DiskFaults{Stalled: true, StalledDirs: lowDisk.Low}
)

func TestResponseToReportedFaults(t *testing.T) {
	const without4 = "5:[5 6] 5:[5 6] 6:[6 5]"
	for _, tc := range []struct {
		name, minISR string
		old          []kafka.BrokerID
		down         dialResults
		unreachable  accusations
		disks        diskReports
		want         string
	}{
		{name: "silence with a witness", minISR: "2", down: dialResults{4: {}}, unreachable: accusations{5: {4}}, want: without4 + " fenced:4"},
		{name: "silence without a witness", minISR: "2", down: dialResults{4: {}}, want: healthyLayout},
		{name: "silence of an old broker", minISR: "2", old: []kafka.BrokerID{4}, down: dialResults{4: {}}, unreachable: accusations{5: {4}}, want: healthyLayout},
		{name: "most brokers are down", minISR: "1", down: dialResults{5: {}, 6: {}}, unreachable: accusations{4: {5, 6}}, want: healthyLayout},
		{name: "a silent broker is no successor", minISR: "1", down: dialResults{5: {}}, disks: diskReports{4: stalled}, want: "6:[4 5 6] 5:[5 6 4] 6:[6 4 5]"},
		{name: "most disks low", minISR: "2", disks: diskReports{4: lowDisk, 5: lowDisk}, want: "6:[4 5 6] 6:[5 6 4] 6:[6 4 5]"},
		{name: "one broken link", minISR: "2", unreachable: accusations{4: {6}, 6: {4}}, want: "4:[4 5] 5:[5 6 4] 5:[6 4 5]"},
		{name: "one broken link at the floor", minISR: "3", unreachable: accusations{4: {6}}, want: "5:[4 5 6] 5:[5 6 4] 5:[6 4 5]"},
		{name: "a broker accuses all others", minISR: "1", unreachable: accusations{4: {5, 6}}, want: without4},
		{name: "all links broken", minISR: "1", unreachable: accusations{4: {5, 6}, 5: {6}}, want: healthyLayout},
		{name: "stalled disk", minISR: "2", disks: diskReports{4: stalled}, want: without4},
		{name: "stalled disk at the floor", minISR: "3", disks: diskReports{4: stalled}, want: "5:[4 5 6] 5:[5 6 4] 6:[6 4 5]"},
		{name: "another disk is stalled", minISR: "2", disks: diskReports{4: {Stalled: true}}, want: without4},
		{name: "another disk is stalled at the floor", minISR: "3", disks: diskReports{4: {Stalled: true}}, want: healthyLayout},
		{name: "most disks stalled", minISR: "1", disks: diskReports{4: stalled, 5: stalled}, want: healthyLayout},
		{name: "low disk", minISR: "2", disks: diskReports{4: lowDisk}, want: "5:[4 5 6] 5:[5 6 4] 6:[6 4 5]"},
		{name: "full disk", minISR: "2", disks: diskReports{4: {Full: lowDisk.Low}}, want: without4},
		{name: "two faults keep the floor", minISR: "1", disks: diskReports{4: stalled}, unreachable: accusations{5: {6}}, want: "5:[4 5 6] 5:[5 6 4] 6:[6 4 5]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newFaultCluster(t, tc.minISR, tc.old...)
			c.down = tc.down
			c.run(1000)
			c.unreachable, c.disks = tc.unreachable, tc.disks
			c.run(1500)
			c.want(tc.want)
			end := c.core.end()
			if c.run(5000); c.core.end() != end {
				t.Errorf("the controller wrote %d more records although the faults did not change", c.core.end()-end)
			}
		})
	}
}

func TestBriefReportsMoveNothing(t *testing.T) {
	c := newFaultCluster(t, "2")
	for range 3 {
		c.unreachable, c.disks = accusations{4: {5}}, diskReports{6: {Stalled: true}}
		c.run(500)
		c.unreachable, c.disks = nil, nil
		c.run(2000)
	}
	c.want(healthyLayout)
}

func TestNewControllerFencesBrokerThatFailedWithItsPredecessor(t *testing.T) {
	for name, tc := range map[string]struct {
		dial        DialAnswer
		unreachable accusations
	}{
		"killed":   {dial: DialAnswer{Refused: true}},
		"hung":     {dial: DialAnswer{Reached: "localhost:9092"}, unreachable: accusations{5: {4}}},
		"vanished": {unreachable: accusations{5: {4}}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFaultCluster(t, "2")
			standby := c.core.cfg
			standby.Self, c.dials = 2, nil
			c.core = New(standby)
			c.step(Committed{Batches: c.log})
			c.run(1000)
			c.down, c.unreachable = dialResults{4: tc.dial}, tc.unreachable
			c.step(Leadership{Term: 2, Self: true})
			c.run(500)
			c.want("5:[5 6] 5:[5 6] 6:[6 5] fenced:4")
		})
	}
}

func TestPreferredLeadersReturnAfterDoublingProbation(t *testing.T) {
	const demoted = "5:[4 5 6] 5:[5 6 4] 6:[6 4 5]"
	c := newFaultCluster(t, "2")
	for _, probationMs := range []int64{30_000, 60_000, 120_000} {
		c.disks = diskReports{4: lowDisk}
		c.run(2000)
		c.send(&kmsg.ElectLeadersRequest{Version: 2})
		c.want(demoted)
		c.disks = nil
		c.run(probationMs)
		c.want(demoted)
		c.run(reportExpiryMs + restoreIntervalMs)
		c.want(healthyLayout)
	}
}

func TestInvalidFaultReportsAreRejected(t *testing.T) {
	c := newFaultCluster(t, "2")
	for _, document := range []string{"", `{"broker":"x"}`, strings.Repeat(" ", 1<<20) + "{}"} {
		c.send(protocol.NewDocumentRequest(protocol.KeyReportFaults, "", []byte(document)))
		if err := c.replies[len(c.replies)-1].Err; err == nil || err.Code != errcode.InvalidRequest {
			t.Errorf("%.20q: got %v, want INVALID_REQUEST", document, err)
		}
	}
	c.send(protocol.FaultReport{Broker: 99, Disks: lowDisk}.Request())
	c.send(protocol.FaultReport{Broker: 4, Epoch: 1, Disks: lowDisk}.Request())
	if n := len(c.core.failover.reports); n > 0 {
		t.Errorf("the controller retained %d reports from unregistered brokers", n)
	}
}

func TestProbationContinuesWhileAFaultIsIgnored(t *testing.T) {
	c := newFaultCluster(t, "3")
	c.disks = diskReports{4: stalled}
	c.run(2000)
	c.disks[6] = c.disks[4]
	c.run(400_000)
	c.want("5:[4 5 6] 5:[5 6 4] 6:[6 4 5]")
}

// The broker in the controller's process is no witness for fencing, but its report is enough for a demotion.
func TestBrokerThatOnlyTheControllersNodeCannotReachIsDemoted(t *testing.T) {
	c := newFaultCluster(t, "2")
	c.step(Applied{Broker: 6})
	c.down, c.unreachable = dialResults{4: {}}, accusations{6: {4}}
	c.run(2000)
	c.want("5:[5 6] 5:[5 6 4] 6:[6 5]")
}

func TestLinksAmongFiveBrokersAreAttributedToAMinority(t *testing.T) {
	for name, tc := range map[string]struct {
		links  []controller.Link
		silent map[kafka.BrokerID]bool
		want   []kafka.BrokerID
	}{
		"two racks are cut":      {links: []controller.Link{{1, 3}, {1, 4}, {1, 5}, {2, 3}, {2, 4}, {2, 5}}, want: []kafka.BrokerID{1, 2}},
		"two unrelated links":    {links: []controller.Link{{1, 2}, {3, 4}}, want: []kafka.BrokerID{2, 4}},
		"three brokers are down": {links: []controller.Link{{1, 3}, {1, 4}, {1, 5}}, silent: map[kafka.BrokerID]bool{3: true, 4: true, 5: true}},
	} {
		links := map[controller.Link]bool{}
		for _, l := range tc.links {
			links[l] = true
		}
		if got := slices.Sorted(maps.Keys(isolate(links, tc.silent, 2, cmp.Compare).Isolated)); !slices.Equal(got, tc.want) {
			t.Errorf("%s: brokers %v are isolated, want %v", name, got, tc.want)
		}
	}
}

// TestSlowFencingsExpireNoHealthyBroker lets the fencings of a rack take longer than the session timeout, while the other brokers' heartbeats wait.
func TestSlowFencingsExpireNoHealthyBroker(t *testing.T) {
	const brokers, lost, fencingMs = 40, 16, 700
	c := newFaultClusterOf(t, brokers, "2")
	c.core.limits.slowFencingPartitions, c.core.cfg.Settings.HangTimeoutMs = brokers, 0
	step := func(ev Event) Effects { // commits nothing, so no step follows a fencing until fencingMs have passed
		out, err := c.core.Step(c.now, ev)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	heartbeat := func(id kafka.BrokerID) Request {
		return Request{Connection: uint64(id), DeadlineMs: c.now + 1000, Body: &kmsg.BrokerHeartbeatRequest{
			BrokerID: int32(id), BrokerEpoch: int64(c.core.committed().Broker(id).Epoch), CurrentMetadataOffset: int64(c.core.end()),
		}}
	}
	c.down = dialResults{}
	for id := kafka.BrokerID(4); id < 4+lost; id++ {
		c.step(heartbeat(id))
		c.run(250) // the controller dials the listener
		c.step(heartbeat(id))
		c.down[id] = DialAnswer{Refused: true}
	}
	for id := kafka.BrokerID(4); id < 4+lost; id++ {
		dials := step(ConnectionEnded{Connection: uint64(id), ByPeer: true}).Dials
		for range refusalsNeeded {
			if len(dials) == 0 {
				c.now += refusalPauseMs
				dials = step(Tick{}).Dials
			}
			if len(dials) == 0 {
				t.Fatalf("broker %d is not dialed; %d sessions have expired", id, c.core.stats.FencedBySession)
			}
			dials = step(Dialed{Broker: id, Epoch: dials[0].Epoch, Number: dials[0].Number, Answers: []DialAnswer{c.down[id]}}).Dials
		}
		c.now += fencingMs
	}
	if step(Tick{}); c.core.stats.FencedOnDeath != lost || c.core.stats.FencedBySession > 0 {
		t.Errorf("%d brokers were fenced as crashed and %d as expired, want %d and 0", c.core.stats.FencedOnDeath, c.core.stats.FencedBySession, lost)
	}
}

// A hung or stalled active controller is replaced only when its timeout expires, so its successor must not start counting again.
func TestNewControllerActsOnReportsThatItReceivedAsStandby(t *testing.T) {
	for name, tc := range map[string]struct {
		fault   func(*faultCluster)
		checkMs int64
		want    string
	}{
		"stalled": {func(c *faultCluster) { c.disks = map[kafka.BrokerID]protocol.DiskFaults{4: {Stalled: true}} }, 500, "5:[5 6] 5:[5 6] 6:[6 5]"},
		"hung":    {func(c *faultCluster) { c.down, c.unreachable = dialResults{4: {}}, accusations{5: {4}, 6: {4}} }, 100, "5:[5 6] 5:[5 6] 6:[6 5] fenced:4"},
		"cut off": {func(c *faultCluster) { c.unreachable = accusations{4: {5, 6}, 5: {4}, 6: {4}} }, 500, "5:[5 6] 5:[5 6] 6:[6 5]"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFaultCluster(t, "2")
			standby := c.core.cfg
			standby.Self, c.dials = 2, nil
			c.core = New(standby)
			c.step(Committed{Batches: c.log})
			tc.fault(c)
			c.run(1000)
			c.want(healthyLayout)
			c.step(Leadership{Term: 2, Self: true})
			if !slices.ContainsFunc(c.dials, func(d Dial) bool { return d.Broker == 4 && d.LivenessTimeoutMs == tc.checkMs }) {
				t.Errorf("got the dials %+v, want a liveness check of %d ms", c.dials, tc.checkMs)
			}
			c.run(250)
			c.want(tc.want)
		})
	}
}

func TestDepositionsArePublished(t *testing.T) {
	for name, fault := range map[string]func(*faultCluster){
		"fenced":  func(c *faultCluster) { c.down = dialResults{4: {Reached: "localhost:9092"}} },
		"demoted": func(c *faultCluster) { c.disks = map[kafka.BrokerID]protocol.DiskFaults{4: {Stalled: true}} },
	} {
		c := newFaultCluster(t, "2")
		fault(c)
		c.run(2000)
		if s := c.core.State(); len(s.DeposedEnd) != 1 || s.DeposedEnd[4] != s.End {
			t.Errorf("%s: got %v, want the offset %d for broker 4", name, s.DeposedEnd, s.End)
		}
	}
}
