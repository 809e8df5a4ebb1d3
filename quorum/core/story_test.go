package core

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/quorum/controller"
	"kvorum/quorum/raft/rafttest"
	"kvorum/quorum/raft/rules"
)

// TestControllerLoopAsRecorded runs scripts against three cores. The commands are:
//
//	start [OPTION...]         create controllers 100 to 102; the options are:
//	    limits=real           use the production limits
//	    death                 fence crashed brokers
//	    hangs                 fence hanging brokers
//	    migrates              enable migration from ZooKeeper
//	    eligible              enable ELR
//	    recovers              enable unclean recovery
//	elect N                   Raft elects N; no node is notified yet
//	hear N                    notify N of the current leader
//	place [COUNT]             append the oldest proposals to the log
//	drop                      discard the proposals that are not in the log
//	apply N                   feed the log to N's core
//	settle N                  deliver the outcome of N's oldest proposal
//	rest                      deliver events until nothing is left
//	create N NAME PARTITIONS  send a request to N; likewise register N BROKER [again], unfence N BROKER, list N, elect-unclean N
//	migrate N ID RECORD...    send a migration batch; a record is begin, end, abort, a state, or tID for a topic
//	fetch N BROKER [steady]   the broker fetches at N's log end
//	answer N BROKER OFFSET    the broker responds to N's probe with applied offset OFFSET
//	mute N BROKER             N's probe of the broker fails
//	hang-up N BROKER [ours]   the broker closes the connection of its last request to N, or with "ours" N does
//	dialed N BROKER refused|reached|spoke|silent   complete N's latest dial
//	told N BROKER EPOCH END   the broker responds to N's latest query: its logs end at END in leader epoch EPOCH
//	untold N BROKER [old]     N's latest query of the broker fails, or with "old" the previous one does
//	pass MS                   advance the clock
//	pause MS                  advance the clock while all controllers are paused
//	restart N                 crash and restart N
//	log [from=OFFSET]         print the log
func TestControllerLoopAsRecorded(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/stories", func(t *testing.T, path string) {
		var s *story
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "start" {
				s = newStory(d)
			}
			return s.command(t, d)
		})
	})
}

// story is a sim whose events come from a script.
type story struct {
	*sim
	real, death, migrates, eligible, recovers, hangs bool
}

func newStory(d *datadriven.TestData) *story {
	s := &story{sim: newSim(0, nil), real: d.HasArg("limits"), death: d.HasArg("death"), migrates: d.HasArg("migrates"),
		eligible: d.HasArg("eligible"), recovers: d.HasArg("recovers"), hangs: d.HasArg("hangs")}
	s.scripted = true
	for _, n := range s.nodes {
		s.limit(n)
	}
	return s
}

func (s *story) limit(n *simNode) {
	if s.real {
		n.core.limits = defaultLimits
	}
	n.core.cfg.Settings.FenceOnDeath = s.death
	if s.hangs {
		n.core.cfg.Settings.HangTimeoutMs = 1200
	}
	if s.recovers {
		n.core.cfg.Settings.UncleanRecovery, n.core.cfg.Settings.UncleanRecoveryTimeoutMs = controller.RecoveryAlways, 60_000
	}
	if s.eligible {
		n.core.cfg.BalanceIntervalMs = 0 // leader balancing would also trigger elections
		n.core.cfg.Bootstrap = controller.BootstrapRecords(image.MaxMetadataVersion, controller.DefaultFeatures(image.MaxMetadataVersion), nil)
	}
	if s.migrates {
		enableMigration(&n.core.cfg)
	}
}

func (s *story) node(t *testing.T, d *datadriven.TestData) *simNode {
	for _, n := range s.nodes {
		if len(d.CmdArgs) > 0 && d.CmdArgs[0].Key == fmt.Sprint(n.id) {
			return n
		}
	}
	d.Fatalf(t, "%s: missing or unknown node", d.Cmd)
	return nil
}

func (s *story) argument(t *testing.T, d *datadriven.TestData, i int) (v int64) {
	if i >= len(d.CmdArgs) {
		d.Fatalf(t, "%s: too few arguments", d.Cmd)
	}
	if _, err := fmt.Sscan(d.CmdArgs[i].Key, &v); err != nil {
		d.Fatalf(t, "%v", err)
	}
	return v
}

func (s *story) command(t *testing.T, d *datadriven.TestData) (out string) {
	defer func() {
		if r := recover(); r != nil {
			t.Fatalf("%s: %v\n%s", d.Pos, r, strings.Join(s.trace, "\n"))
		}
	}()
	s.trace = nil
	switch d.Cmd {
	case "start":
	case "elect":
		id := s.node(t, d).id
		s.tracef("raft: %d leads term %d", id, s.group.Elect(id))
	case "hear":
		n := s.node(t, d)
		s.pollLeadership(n)
		s.takeLeadership(n)
	case "place":
		count := int64(1)
		if len(d.CmdArgs) > 0 {
			count = s.argument(t, d, 0)
		}
		for ; count > 0; count-- {
			s.placeFirst()
		}
	case "drop":
		s.open = nil
	case "apply":
		s.applyAll(s.node(t, d))
	case "settle":
		n := s.node(t, d)
		s.settle(n, false)
		s.takeInbox(n)
	case "rest":
		s.rest()
	case "fetch":
		n := s.node(t, d)
		b := kafka.NodeID(s.argument(t, d, 1))
		s.step(n, Fetched{Replica: b, Directory: kafka.DirectoryID{15: byte(b)}, Offset: n.core.end(), Steady: d.HasArg("steady")})
	case "answer", "mute":
		n := s.node(t, d)
		ev := Probed{Broker: kafka.BrokerID(s.argument(t, d, 1)), Leader: n.core.epoch}
		ev.Epoch = n.core.committed().Broker(ev.Broker).Epoch
		if d.Cmd == "mute" {
			ev.Problem = "connection refused"
		} else {
			ev.Applied = kafka.Offset(s.argument(t, d, 2))
			if ev.Applied < n.core.end() {
				s.brokers[ev.Broker].applied = ev.Applied
			}
		}
		s.step(n, ev)
	case "hang-up", "dialed":
		s.step(s.node(t, d), s.deathEvent(t, d))
	case "told", "untold":
		s.step(s.node(t, d), s.logsReported(t, d))
	case "pass", "pause":
		s.now += s.argument(t, d, 0)
		for _, n := range s.nodes {
			if n.wake > 0 && n.wake <= s.now {
				if d.Cmd == "pass" { // one tick stands in for all ticks in the interval
					n.core.wakeAt = s.now
				}
				s.step(n, Tick{})
			}
		}
	case "restart":
		n := s.node(t, d)
		n.raft.Restart(0)
		s.boot(n)
		s.limit(n)
		s.tracef("%d: restarts", n.id)
	case "migrate":
		n := s.node(t, d)
		ev := MigrationBatch{ID: uint64(s.argument(t, d, 1)), Epoch: n.core.epoch}
		for _, arg := range d.CmdArgs[2:] {
			ev.Records = append(ev.Records, migrationRecord(t, d, arg.Key))
		}
		s.migrations[ev.ID] = n
		s.step(n, ev)
	case "log":
		from := int64(0)
		d.MaybeScanArgs(t, "from", &from)
		return describeLog(s.group.Batches(kafka.Offset(from)))
	default:
		n := s.node(t, d)
		s.send(n, s.request(t, d, n))
		if d.Cmd == "register" || d.Cmd == "unfence" {
			q := n.inbox[len(n.inbox)-1].(Request)
			q.Connection = uint64(10 + s.argument(t, d, 1))
			n.inbox[len(n.inbox)-1] = q
		}
		s.takeInbox(n)
	}
	return strings.Join(s.trace, "\n")
}

func (s *story) deathEvent(t *testing.T, d *datadriven.TestData) Event {
	n, b := s.node(t, d), kafka.BrokerID(s.argument(t, d, 1))
	if d.Cmd == "hang-up" {
		return ConnectionEnded{Connection: uint64(10 + b), ByPeer: !d.HasArg("ours")}
	}
	ev := Dialed{Broker: b, Epoch: n.core.pending.Broker(b).Epoch, Number: n.core.deaths.number,
		Answers: []DialAnswer{{Refused: d.HasArg("refused")}}}
	if ev.Answers[0].Responded = d.HasArg("spoke"); d.HasArg("reached") || ev.Answers[0].Responded {
		ev.Answers[0].Reached = fmt.Sprintf("127.0.0.%d:9092", b)
	}
	return ev
}

func (s *story) logsReported(t *testing.T, d *datadriven.TestData) Event {
	n, b := s.node(t, d), kafka.BrokerID(s.argument(t, d, 1))
	ev := LogsReported{Broker: b, Round: n.core.recoveries.number}
	if d.Cmd == "untold" {
		ev.Problem = "connection refused"
		if d.HasArg("old") {
			ev.Round--
		}
		return ev
	}
	ev.Logs = map[controller.PartitionKey]controller.LogEnd{}
	for topic := range n.core.committed().Topics() {
		for id, p := range topic.Partitions() {
			ev.Logs[controller.PartitionKey{Topic: topic.ID, Partition: id}] = controller.LogEnd{
				Broker: n.core.committed().Broker(b).Epoch, Current: p.LeaderEpoch,
				Last: kafka.EpochOffset{Epoch: kafka.LeaderEpoch(s.argument(t, d, 2)), Offset: kafka.Offset(s.argument(t, d, 3))},
			}
		}
	}
	return ev
}

func (s *story) request(t *testing.T, d *datadriven.TestData, n *simNode) kmsg.Request {
	switch d.Cmd {
	case "create":
		return simCreate(d.CmdArgs[1].Key, int(s.argument(t, d, 2)))
	case "register":
		b := kafka.BrokerID(s.argument(t, d, 1))
		q := simRegistration(b, kafka.UUID{0: 5, 15: byte(b)})
		if d.HasArg("again") {
			q.IncarnationID[0]++
		}
		if d.HasArg("zookeeper") {
			return inZooKeeperMode(q)
		}
		return q
	case "unfence":
		b := n.core.committed().Broker(kafka.BrokerID(s.argument(t, d, 1)))
		return simHeartbeat(b.ID, b.Epoch, n.core.end(), false)
	case "elect-unclean":
		q := kmsg.NewPtrElectLeadersRequest()
		q.ElectionType = 1
		return q
	case "list":
		return kmsg.NewPtrListPartitionReassignmentsRequest()
	}
	d.Fatalf(t, "unknown command %s", d.Cmd)
	return nil
}

// migrationRecord returns the migration record with the given name.
func migrationRecord(t *testing.T, d *datadriven.TestData, name string) record.Message {
	states := map[string]int8{"NONE": image.ZkNone, "MIGRATION": image.ZkMigration, "PRE_MIGRATION": image.ZkPreMigration,
		"POST_MIGRATION": image.ZkPostMigration}
	switch state, ok := states[name]; {
	case ok:
		return record.Message{Record: &record.ZkMigrationStateRecord{ZkMigrationState: state}}
	case name == "begin":
		return record.Message{Record: &record.BeginTransactionRecord{}}
	case name == "end":
		return record.Message{Record: &record.EndTransactionRecord{}}
	case name == "abort":
		return record.Message{Record: &record.AbortTransactionRecord{}}
	}
	id, err := strconv.Atoi(strings.TrimPrefix(name, "t"))
	if err != nil {
		d.Fatalf(t, "%s is not a migration record", name)
	}
	return record.Message{Record: &record.TopicRecord{Name: name, TopicID: kafka.TopicID{15: byte(id)}}}
}

func (s *story) placeFirst() {
	if len(s.open) == 0 {
		return
	}
	p := s.open[0]
	s.open = s.open[1:]
	o := s.group.Place(p)
	s.tracef("raft: %s of %d placed: %+v", p.Command.Kind, p.Node, o)
	s.placed(p, o)
}

func (s *story) applyAll(n *simNode) {
	for n.raft.Behind() > 0 {
		n.raft.Apply()
	}
	s.follow(n)
}

func (s *story) rest() {
	for busy := true; busy; {
		busy = len(s.open) > 0
		s.placeFirst()
		for _, n := range s.nodes {
			s.pollLeadership(n)
			busy = busy || n.pendingLeadership != nil || len(n.inbox) > 0 || n.raft.Behind() > 0
			s.takeLeadership(n)
			s.applyAll(n)
			s.settle(n, false)
			s.takeInbox(n)
		}
	}
}

// describeLog formats a log, collapsing runs of the same record type.
func describeLog(data []byte) string {
	var out strings.Builder
	for v := range batch.All(data) {
		fmt.Fprintf(&out, "%d-%d epoch %d:", v.BaseOffset(), v.LastOffset(), v.Epoch())
		last, count := "", 0
		flush := func() {
			if count > 1 {
				fmt.Fprintf(&out, " %d×%s", count, last)
			} else if count == 1 {
				fmt.Fprintf(&out, " %s", last)
			}
		}
		it := v.MetadataRecords()
		for it.Next() {
			name := recordName(v, it)
			if name != last {
				flush()
				last, count = name, 0
			}
			count++
		}
		flush()
		out.WriteByte('\n')
	}
	return out.String()
}

func recordName(v batch.View, it batch.MetadataIter) string {
	if v.Control() {
		c, err := record.DecodeControl(it.Key(), it.Value())
		if err != nil {
			return err.Error()
		}
		return strings.TrimSuffix(c.RecordName(), "Record")
	}
	m, err := record.Decode(it.Value())
	if err != nil {
		return err.Error()
	}
	return strings.TrimSuffix(m.Record.RecordName(), "Record")
}

// TestStartOfTheLog starts a log with the bootstrap records, clock and endpoints of an Apache Kafka 4.3.1 controller, and checks that the core writes
// the same bytes.
func TestStartOfTheLog(t *testing.T) {
	golden, err := os.ReadFile("testdata/apache-4.3.1-start.log")
	if err != nil {
		t.Fatal(err)
	}
	var views []batch.View
	for v, err := range batch.All(golden) {
		if err != nil {
			t.Fatal(err)
		}
		views = append(views, v)
	}
	cfg, registration := apacheConfig(t, views)
	core := New(cfg)
	group := rafttest.NewGroup(0, cfg.Self)
	term := group.Elect(cfg.Self)
	node := group.Node(cfg.Self)
	node.UpdateLeadership()
	step := func(v batch.View, ev Event) Effects {
		out, err := core.Step(v.BaseTimestamp(), ev)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	out := step(views[0], Leadership{Term: term, Self: true})
	o := group.Place(node.Propose(rules.Command{
		Kind: rules.Claim, Node: cfg.Self, Term: term, Batches: out.Claim.Batch, BatchIfEmpty: out.Claim.BatchIfEmpty,
	}))
	log := group.Batches(0)
	step(views[0], Committed{Batches: log})
	out = step(views[1], Claimed{Term: term, Accepted: o.Accepted, Epoch: o.Epoch, End: o.End})
	log = append(log, out.Append.Batches...)
	want := golden[:len(views[0])+len(views[1])]
	if !bytes.Equal(log[:min(len(log), len(want))], want) {
		t.Errorf("the log starts with\n%s\n%x\nApache Kafka's starts with\n%s\n%x", describeLog(log), log, describeLog(want), want)
	}
	v, _, err := batch.Next(log[len(want):])
	if err != nil {
		t.Fatal(err)
	}
	it := v.MetadataRecords()
	it.Next()
	m, err := record.Decode(it.Value())
	if err != nil {
		t.Fatal(err)
	}
	own := m.Record.(*record.RegisterControllerRecord)
	if own.IncarnationID != registration.IncarnationID || len(own.EndPoints) != 1 || own.EndPoints[0].Port != registration.EndPoints[0].Port {
		t.Errorf("got registration %+v, Apache Kafka's is %+v", own, registration)
	}
}

// apacheConfig derives a Config from the first batches of a log.
func apacheConfig(t *testing.T, views []batch.View) (Config, *record.RegisterControllerRecord) {
	var cfg Config
	it := views[0].MetadataRecords()
	for it.Next() {
		c, err := record.DecodeControl(it.Key(), it.Value())
		if err != nil {
			t.Fatal(err)
		}
		if voters, ok := c.(*record.KRaftVoters); ok {
			cfg.Voters = *voters
		}
	}
	var registration *record.RegisterControllerRecord
	for _, v := range views[1:] {
		it := v.MetadataRecords()
		for it.Next() {
			m, err := record.Decode(it.Value())
			if err != nil {
				t.Fatal(err)
			}
			switch r := m.Record.(type) {
			case *record.FeatureLevelRecord, *record.UserScramCredentialRecord:
				cfg.Bootstrap = append(cfg.Bootstrap, m)
			case *record.RegisterControllerRecord:
				registration = r
			}
		}
	}
	cfg.Self, cfg.Incarnation = cfg.Voters.Voters[0].VoterID, registration.IncarnationID
	for _, e := range registration.EndPoints {
		cfg.Endpoints = append(cfg.Endpoints, image.Endpoint{Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.SecurityProtocol})
	}
	cfg.DirectoryID = cfg.Voters.Voters[0].VoterDirectoryID
	cfg.Settings = controller.Settings{ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", NodeID: cfg.Self, ControllerFeatures: image.SupportedFeatures()}
	return cfg, registration
}
