package balancer

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/protocol/load"
	"kvorum/quorum/controller"
)

const (
	worldStartMs = 1_000_000
	mib          = 1 << 20
	diskBytes    = 10_000 * mib
)

// world is a controller loop whose decisions commit immediately, with an active balancer and a standby. The brokers' requests go through the real
// decisions of package controller.
type world struct {
	t               *testing.T
	in              controller.Input
	active, standby *Balancer
	conditions      Conditions
	// trace holds the balancer's log messages, and writes counts its decisions.
	trace   []string
	writes  int
	authors []record.Author
	// delayed is the task whose result is withheld while slow is set.
	slow    bool
	delayed *Task
	// unreplayed holds the batches after the image replayed, which the standby has yet to replay. They accumulate while standbyLags is set.
	standbyLags, noAuthors bool
	replayed               *image.Image
	unreplayed             []byte

	racks      map[kafka.BrokerID]string
	disks      map[kafka.BrokerID]byte  // how often each broker has been formatted
	secondDir  map[kafka.BrokerID]bool  // the brokers that register with a second log directory
	otherBytes map[kafka.BrokerID]int64 // disk space used by other files
	p99Micros  map[kafka.BrokerID]int64
	silent     map[kafka.BrokerID]bool
	noContact  map[kafka.BrokerID]bool // the brokers that send no heartbeats
	apache     bool                    // the reports come from DescribeLogDirs
	// Every partition has the same size and produce rate, and every new replica has copied the same number of bytes.
	partitionBytes, produceRate, copiedBytes int64
}

func newWorld(t *testing.T) *world {
	w := &world{
		t: t, racks: map[kafka.BrokerID]string{}, disks: map[kafka.BrokerID]byte{}, otherBytes: map[kafka.BrokerID]int64{},
		p99Micros: map[kafka.BrokerID]int64{}, silent: map[kafka.BrokerID]bool{}, noContact: map[kafka.BrokerID]bool{}, partitionBytes: 100 * mib,
		secondDir: map[kafka.BrokerID]bool{},
		in: controller.Input{
			Image: image.Empty(), NowMs: worldStartMs, Rand: rand.New(rand.NewPCG(1, 2)), Sessions: controller.NewSessions(), KRaftVersion: 1,
			Caller: controller.Caller{Principal: "User:admin"},
			Settings: &controller.Settings{
				ClusterID: "cluster", NodeID: 100, VoterIDs: []kafka.NodeID{100}, SessionTimeoutMs: 2000, DeleteTopicEnable: true,
				Static: map[string]string{
					"kvorum.balancer.interval.ms": "1000", "kvorum.balancer.broker.down.ms": "30000", "kvorum.balancer.throttle.bytes.per.second": "1600000",
				},
			},
		},
	}
	w.active, w.standby, w.replayed = New(w), New(w), w.in.Image
	d, _, err := controller.Activate(w.in, controller.BootstrapRecords(image.MaxMetadataVersion, nil, nil), false)
	if err != nil {
		t.Fatal(err)
	}
	w.fold(d.Records)
	w.active.Activate(w.in.NowMs)
	w.step()
	return w
}

func (w *world) Input() controller.Input { return w.in }

// Info adds a log message to the trace.
func (w *world) Info(message string, attrs ...any) {
	line := fmt.Sprintf("%5.1fs %s", float64(w.in.NowMs-worldStartMs)/1000, strings.TrimPrefix(message, "balancer: "))
	for pair := range slices.Chunk(attrs, 2) {
		line += fmt.Sprintf(" %s=%v", pair[0], pair[1])
	}
	w.trace = append(w.trace, line)
}

func (w *world) Error(message string, attrs ...any) { w.t.Errorf("%s %v", message, attrs) }

// Apply checks that no write of the balancer costs a partition its leader or an in-sync replica that it needs.
func (w *world) Apply(d controller.Decision, author record.Author) error {
	if !d.Atomic || len(d.Records) == 0 || author.Records != len(d.Records) {
		w.t.Fatalf("the balancer wrote %+v as %+v, want an atomic decision that the author covers", d, author)
	}
	before := w.in.Image
	if w.noAuthors {
		w.fold(d.Records)
	} else {
		w.fold(append([]record.Message{{Record: author.NoOp()}}, d.Records...))
	}
	w.writes, w.authors = w.writes+1, append(w.authors, author)
	for _, m := range d.Records {
		if r, ok := m.Record.(*record.PartitionChangeRecord); ok {
			old, now := before.Partition(r.TopicID, r.PartitionID), w.in.Image.Partition(r.TopicID, r.PartitionID)
			if factor := len(now.Replicas) - len(now.Removing); len(now.ISR) < min(len(old.ISR), factor) || !slices.Contains(old.ISR, now.Leader) {
				w.t.Fatalf("the balancer changed %+v to %+v", old, now)
			}
		}
	}
	return nil
}

func (w *world) fold(records []record.Message) {
	delta, base := image.NewDelta(w.in.Image), w.in.NextOffset
	var values [][]byte
	for _, m := range records {
		switch m.Record.(type) {
		case *record.BeginTransactionRecord, *record.EndTransactionRecord:
		default:
			value, err := m.Append(nil)
			if values = append(values, value); err != nil {
				w.t.Fatal(err)
			}
			if err := delta.ReplayAt(w.in.NextOffset, m.Record); err != nil {
				w.t.Fatal(err)
			}
		}
		w.in.NextOffset++
	}
	w.in.Image = delta.Apply(image.Position{Offset: w.in.NextOffset - 1, TimestampMs: w.in.NowMs})
	if len(values) > 0 {
		w.unreplayed = batch.AppendData(w.unreplayed, base, 0, w.in.NowMs, values)
	}
	if !w.standbyLags {
		w.replay()
	}
}

// replay brings the standby up to date.
func (w *world) replay() {
	w.standby.Replay(w.in.NowMs, w.replayed, w.in.Image, w.unreplayed)
	w.standby.Observe(w.in.NowMs, w.in.Image)
	w.replayed, w.unreplayed = w.in.Image, nil
}

// restartStandby replaces the standby with a new process that loads a snapshot of the current metadata.
func (w *world) restartStandby() {
	w.standby, w.replayed, w.unreplayed = New(w), w.in.Image, nil
	w.standby.Loaded(w.in.NowMs, w.in.Image)
}

// apply applies the decision for a request, and steps the balancer.
func (w *world) apply(request kmsg.Key, d controller.Decision) {
	w.fold(d.Records)
	w.active.ClientChanged(w.in.NowMs, request, d.Records)
	w.step()
}

// step runs the balancer until it has nothing to do at the current time.
func (w *world) step() {
	for b := range w.in.Image.Brokers() {
		if b.Fenced {
			w.in.Sessions.Remove(b.ID)
		} else if !w.noContact[b.ID] {
			w.in.Sessions.Heartbeat(w.in.Image, controller.BrokerSession{ID: b.ID, Epoch: b.Epoch, LastContactMs: w.in.NowMs, MetadataOffset: w.in.NextOffset})
		}
	}
	for range 1000 {
		if task := w.active.Step(w.in.NowMs, w.in.Image, w.conditions); task != nil {
			w.delayed = task
		}
		if w.delayed != nil && !w.slow {
			w.active.Accept(w.in.NowMs, w.delayed.Run(w.loads(w.delayed.Image)))
			w.delayed = nil
		}
		if next := w.active.NextMs(); next == 0 || next > w.in.NowMs {
			return
		}
	}
	w.t.Fatal("the balancer keeps requesting steps")
}

// pass advances the clock. If copying is set, new replicas catch up within 100 ms.
func (w *world) pass(ms int64, copying bool) {
	for end := w.in.NowMs + ms; w.in.NowMs < end; {
		next := earliest(w.active.NextMs(), end)
		if copying {
			next = min(next, w.in.NowMs+100)
		}
		w.in.NowMs = next
		if w.step(); copying {
			w.catchUp(func(kafka.BrokerID) bool { return true })
		}
	}
}

func (w *world) failOver() {
	w.replay()
	w.active.Resign()
	w.active, w.standby = w.standby, w.active
	w.active.Activate(w.in.NowMs)
	w.step()
}

func (w *world) loads(im *image.Image) load.Snapshot {
	s := load.Snapshot{}
	for b := range im.Brokers() {
		if b.Fenced || w.silent[b.ID] {
			s[b.ID] = load.Broker{Problem: "connection refused"}
			continue
		}
		report, used := load.Broker{SizesOnly: w.apache, Replicas: map[load.Key]load.Replica{}}, w.otherBytes[b.ID]
		for topic := range im.Topics() {
			for id, part := range topic.Partitions() {
				r := load.Replica{Bytes: w.partitionBytes, ProduceRate: w.produceRate, LeaderMs: 60_000}
				if slices.Contains(part.Adding, b.ID) && !slices.Contains(part.ISR, b.ID) {
					r = load.Replica{Bytes: w.copiedBytes}
				}
				if slices.Contains(part.Replicas, b.ID) {
					report.Replicas[load.Key{Topic: topic.ID, Partition: id}], used = r, used+r.Bytes
				}
			}
		}
		report.Dirs = []load.Dir{{Path: "/data", TotalBytes: diskBytes, UsableBytes: max(diskBytes-used, 0)}}
		if w.secondDir[b.ID] {
			report.Dirs = append(report.Dirs, load.Dir{Path: "/second", Offline: !b.HasDirectory(secondDirOf(b.ID))})
		}
		if len(w.p99Micros) > 0 { // Clients produce only in the stories that set a latency.
			report.Latency = load.Latency{Requests: 1000, P99Micros: max(w.p99Micros[b.ID], 5000)}
		}
		s[b.ID] = report
	}
	return s
}

// start registers a new incarnation of a broker and unfences it.
func (w *world) start(id kafka.BrokerID) error {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version, req.BrokerID, req.ClusterID = 4, int32(id), "cluster"
	req.IncarnationID, req.LogDirs = [16]byte{1, byte(id), byte(w.in.NextOffset), byte(w.in.NextOffset >> 8)}, [][16]byte{{2, byte(id), w.disks[id]}}
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "localhost", Port: 9092}}
	if w.secondDir[id] {
		req.LogDirs = append(req.LogDirs, secondDirOf(id))
	}
	if rack, ok := w.racks[id]; ok {
		req.Rack = &rack
	}
	for _, f := range image.SupportedFeatures() {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion,
		})
	}
	if b := w.in.Image.Broker(id); b != nil {
		req.PreviousBrokerEpoch = int64(b.Epoch)
	}
	d, resp := controller.RegisterBroker(w.in, req)
	if resp.ErrorCode != 0 {
		return errcode.Code(resp.ErrorCode).Err()
	}
	w.apply(kmsg.BrokerRegistration, d)
	w.heartbeat(id, false, false)
	return nil
}

func secondDirOf(id kafka.BrokerID) kafka.DirectoryID { return kafka.DirectoryID{3, byte(id)} }

// failSecondDir assigns a broker's replicas of a topic to its second log directory, and reports that directory as offline.
func (w *world) failSecondDir(id kafka.BrokerID, name string) {
	topic := w.in.Image.TopicByName(name)
	assigned := kmsg.AssignReplicasToDirsRequestDirectoryTopic{TopicID: topic.ID}
	for index := range topic.Partitions() {
		assigned.Partitions = append(assigned.Partitions, kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{Partition: int32(index)})
	}
	d, _ := controller.AssignReplicasToDirs(w.in, &kmsg.AssignReplicasToDirsRequest{
		BrokerID: int32(id), BrokerEpoch: int64(w.in.Image.Broker(id).Epoch),
		Directories: []kmsg.AssignReplicasToDirsRequestDirectory{{ID: secondDirOf(id), Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{assigned}}},
	})
	w.apply(kmsg.AssignReplicasToDirs, d)
	w.heartbeat(id, false, false, secondDirOf(id))
}

func (w *world) heartbeat(id kafka.BrokerID, fence, shutDown bool, offlineDirs ...[16]byte) {
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version, req.BrokerID, req.BrokerEpoch = 1, int32(id), int64(w.in.Image.Broker(id).Epoch)
	req.CurrentMetadataOffset, req.WantFence, req.WantShutdown, req.OfflineLogDirs = int64(w.in.NextOffset), fence, shutDown, offlineDirs
	d, _ := controller.Heartbeat(w.in, req)
	w.apply(kmsg.BrokerHeartbeat, d)
}

// catchUp adds the selected active replicas to their ISRs.
func (w *world) catchUp(selected func(kafka.BrokerID) bool) {
	w.changeISRs(func(part *image.Partition) []kafka.BrokerID {
		return slices.DeleteFunc(slices.Clone(part.Replicas), func(id kafka.BrokerID) bool {
			return !slices.Contains(part.ISR, id) && (!selected(id) || !w.in.Image.Broker(id).Active() || inFailedDir(w.in.Image, part, id))
		})
	})
}

// changeISRs makes the leaders request the ISRs that isr returns, if their size differs from the current one.
func (w *world) changeISRs(isr func(*image.Partition) []kafka.BrokerID) {
	for topic := range w.in.Image.TopicsByName("") {
		for id, part := range topic.Partitions() {
			if part.Leader == kafka.NoLeader || len(isr(part)) == len(part.ISR) {
				continue
			}
			p := kmsg.NewAlterPartitionRequestTopicPartition()
			p.Partition, p.LeaderEpoch, p.PartitionEpoch, p.NewISR = int32(id), int32(part.LeaderEpoch), int32(part.PartitionEpoch), kafka.Int32s(isr(part))
			d, _ := controller.AlterPartition(w.in, &kmsg.AlterPartitionRequest{
				Version: 2, BrokerID: int32(part.Leader), BrokerEpoch: int64(w.in.Image.Broker(part.Leader).Epoch),
				Topics: []kmsg.AlterPartitionRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{p}}},
			})
			w.fold(d.Records)
		}
	}
	w.step()
}

// create creates a topic with the given replicas, or with one automatically placed partition for each nil list.
func (w *world) create(name string, factor int16, replicas [][]int32) error {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(len(replicas)), ReplicationFactor: factor}
	if replicas[0] != nil {
		t.NumPartitions, t.ReplicationFactor = -1, -1
		for i, ids := range replicas {
			t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: ids})
		}
	}
	d, resp := controller.CreateTopics(w.in, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{t}})
	w.apply(kmsg.CreateTopics, d)
	return responseError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// reassign sends an operator's reassignment. A nil target cancels one.
func (w *world) reassign(topic string, partition int32, target []int32) error {
	d, resp := controller.AlterPartitionReassignments(w.in, &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: target}}},
	}})
	w.apply(kmsg.AlterPartitionAssignments, d)
	return responseError(resp.Topics[0].Partitions[0].ErrorCode, resp.Topics[0].Partitions[0].ErrorMessage)
}

func (w *world) alter(subject string, document []byte) (result api.Result, err error) {
	d, resp := w.active.Alter(w.in, protocol.NewDocumentRequest(protocol.KeyAlterBalancer, subject, document), nil)
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return result, err
	}
	w.apply(kmsg.Key(protocol.KeyAlterBalancer), d)
	return result, json.Unmarshal(resp.Document, &result)
}

// configure sets or, if value is empty, removes a config as a client would.
func (w *world) configure(r image.Resource, name, value string) {
	w.apply(kmsg.IncrementalAlterConfigs, controller.Decision{Records: []record.Message{statetable.ConfigRecord(r, name, value)}})
}

func responseError(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	if message == nil {
		return errcode.Code(code).Err()
	}
	return fmt.Errorf("%s: %s", errcode.Code(code), *message)
}

func (w *world) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		w.t.Fatal(err)
	}
	return n
}
