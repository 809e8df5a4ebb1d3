package balancer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	api "kvorum/protocol/balancer"
	"kvorum/quorum/controller"
)

// TestStories runs scripts against a world whose interval is 1 s, whose down time is 30 s, and whose partitions have 100 MiB on disks of 10,000 MiB. The
// directive "new" starts another world, and "run" continues the last one. Each line of their input is a command. Replica lists have one digit per broker.
//
//	start BROKER[:RACK]...        register and unfence brokers; "format BROKER" first gives a broker a new log directory
//	stop BROKER...                fence brokers; "shut-down" begins a controlled shutdown, and "unregister" removes them
//	fail-dir BROKER TOPIC         the broker's second log directory fails, with its replicas of the topic; "second-dir BROKER..." must precede "start"
//	create TOPIC REPLICAS...      create a topic; "place TOPIC PARTITIONS FACTOR" lets the controller place it, and "delete TOPIC" deletes it
//	reassign TOPIC N [REPLICAS]   an operator reassigns a partition, or cancels its reassignment
//	set NAME VALUE                set kvorum.balancer.NAME for the cluster
//	config TYPE NAME KEY [VALUE]  a client sets or removes a config of a topic, a broker or the controller; the NAME "-" is the default broker
//	alter ACTION [BROKER] [dry]   send an AlterBalancer request; "send JSON [-]" sends any document, with "-" without a subject
//	pass MS                       advance the clock; with "copy MS", replicas also catch up
//	sync BROKER...                the brokers' replicas join their ISRs; with "lag BROKER", its followers leave them
//	disk BROKER PERCENT           other files fill a disk; likewise "latency BROKER MS", "silent BROKER BOOL", "size MIB", "copied MIB", "rate BYTES"
//	failover                      the standby becomes the active controller; "restart-standby" makes it load a snapshot of the current metadata
//	no-contact BROKER...          the brokers send no heartbeats, but stay unfenced, until "contact BROKER..."
//	standby-lags BOOL             the standby replays the log only at the failover; with "no-authors BOOL", the log has no author records
//	slow BOOL                     withhold or deliver the results of tasks; likewise "recovering BOOL" and "apache BOOL"
//	migration STATE               set the ZooKeeper migration state
//	status, partitions, configs   print the status, the partitions, or the throttles and the balancer's entries
//	writes, authors               print the number or the authors of the balancer's writes since the last such command
//	findings                      print the findings of the status
//	quiet                         discard the log messages of this directive so far
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var w *world
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "new" {
				w = newWorld(t)
			}
			w.t, w.trace = t, nil
			for line := range strings.Lines(d.Input) {
				words := strings.Fields(line)
				if err := w.command(words[0], words[1:]); err != nil {
					w.printf("error: %v", err)
				}
			}
			return strings.Join(w.trace, "\n")
		})
	})
}

func (w *world) printf(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

func (w *world) command(name string, args []string) error {
	switch name {
	case "start", "stop", "shut-down", "unregister", "format", "second-dir", "sync", "lag", "contact", "no-contact":
		for _, arg := range args {
			if err := w.brokerCommand(name, arg); err != nil {
				return err
			}
		}
	case "create", "place", "delete", "reassign", "set", "config", "alter", "send":
		return w.operatorCommand(name, args)
	case "pass", "copy":
		w.pass(w.number(args[0]), name == "copy")
	case "fail-dir":
		w.failSecondDir(kafka.BrokerID(w.number(args[0])), args[1])
	case "failover":
		w.failOver()
	case "restart-standby":
		w.restartStandby()
	case "status":
		w.printStatus()
	case "partitions":
		w.printPartitions()
	case "configs":
		w.printConfigs()
	case "writes":
		w.printf("%d writes", w.writes)
		w.writes = 0
	case "authors":
		for _, a := range w.authors {
			w.printf("%s as %s for %s", kmsg.NameForKey(a.Request), a.Principal, a.ClientID)
		}
		w.authors = nil
	case "findings":
		for _, f := range w.active.View().Status(w.in.NowMs, 0).Findings {
			w.printf("%s: %s", f.Goal, f.Message)
		}
	case "quiet":
		w.trace = nil
	default:
		w.environmentCommand(name, args)
	}
	return nil
}

func (w *world) brokerCommand(name, arg string) error {
	text, rack, hasRack := strings.Cut(arg, ":")
	id := kafka.BrokerID(w.number(text))
	switch name {
	case "start":
		if hasRack {
			w.racks[id] = rack
		}
		return w.start(id)
	case "stop", "shut-down":
		w.heartbeat(id, name == "stop", name == "shut-down")
	case "unregister":
		d, _ := controller.UnregisterBroker(w.in, &kmsg.UnregisterBrokerRequest{BrokerID: int32(id)})
		w.apply(kmsg.UnregisterBroker, d)
	case "contact", "no-contact":
		w.noContact[id] = name == "no-contact"
	case "second-dir":
		w.secondDir[id] = true
	case "format":
		w.disks[id]++
	case "sync":
		w.catchUp(func(other kafka.BrokerID) bool { return other == id })
	case "lag":
		w.changeISRs(func(p *image.Partition) []kafka.BrokerID {
			return slices.DeleteFunc(slices.Clone(p.ISR), func(other kafka.BrokerID) bool { return other == id && id != p.Leader })
		})
	}
	return nil
}

func (w *world) operatorCommand(name string, args []string) error {
	args = append(args, "")
	switch name {
	case "create":
		var replicas [][]int32
		for _, list := range args[1 : len(args)-1] {
			replicas = append(replicas, digits(list))
		}
		return w.create(args[0], -1, replicas)
	case "place":
		return w.create(args[0], int16(w.number(args[2])), make([][]int32, w.number(args[1])))
	case "delete":
		d, _ := controller.DeleteTopics(w.in, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: args[:1]})
		w.apply(kmsg.DeleteTopics, d)
	case "reassign":
		return w.reassign(args[0], int32(w.number(args[1])), digits(args[2]))
	case "set":
		w.configure(image.Resource{Type: image.ResourceBroker}, "kvorum.balancer."+args[0], args[1])
	case "config":
		types := map[string]image.ResourceType{"topic": image.ResourceTopic, "broker": image.ResourceBroker, "controller": image.ResourceController}
		w.configure(image.Resource{Type: types[args[0]], Name: strings.TrimPrefix(args[1], "-")}, args[2], args[3])
	case "alter":
		change := api.Change{Action: api.Action(args[0]), ValidateOnly: slices.Contains(args, "dry")}
		if ids := digits(args[1]); len(ids) == 1 {
			change.Broker = &ids[0]
		}
		document, _ := json.Marshal(change)
		return w.operatorCommand("send", []string{string(document)})
	case "send":
		result, err := w.alter(strings.TrimPrefix(cmp.Or(args[1], "balancer"), "-"), []byte(args[0]))
		if err == nil {
			document, _ := json.Marshal(result)
			w.printf("%s", document)
		}
		return err
	}
	return nil
}

func (w *world) environmentCommand(name string, args []string) {
	switch name {
	case "disk":
		w.otherBytes[kafka.BrokerID(w.number(args[0]))] = w.number(args[1]) * diskBytes / 100
	case "latency":
		w.p99Micros[kafka.BrokerID(w.number(args[0]))] = w.number(args[1]) * 1000
	case "silent":
		w.silent[kafka.BrokerID(w.number(args[0]))] = args[1] == "true"
	case "size":
		w.partitionBytes = w.number(args[0]) * mib
	case "copied":
		w.copiedBytes = w.number(args[0]) * mib
	case "rate":
		w.produceRate = w.number(args[0])
	case "apache":
		w.apache = args[0] == "true"
	case "slow":
		w.slow = args[0] == "true"
	case "standby-lags":
		w.standbyLags = args[0] == "true"
	case "no-authors":
		w.noAuthors = args[0] == "true"
	case "recovering":
		w.conditions.Recovering = args[0] == "true"
	case "migration":
		w.fold([]record.Message{{Record: &record.ZkMigrationStateRecord{ZkMigrationState: int8(w.number(args[0]))}}})
	default:
		w.t.Fatalf("unknown command %s", name)
	}
	w.step()
}

func digits(text string) (ids []int32) {
	for _, c := range text {
		ids = append(ids, c-'0')
	}
	return ids
}

func (w *world) printStatus() {
	view := w.active.View()
	s := view.Status(w.in.NowMs, api.DefaultPlanMoves)
	w.printf("%s, %s: %d planned, %d moving, %d bytes and %d ms left", s.Mode, s.State, s.Plan.TotalMoves, len(s.Moving), s.BytesLeft, s.TimeLeftMs)
	for _, h := range s.Holds {
		w.printf("  hold %s: %s", h.Kind, h.Message)
	}
	for _, g := range s.Plan.Goals {
		w.printf("  plan %s: %d moves, %d bytes", g.Goal, g.Moves, g.Bytes)
	}
	for _, m := range s.Moving {
		w.printf("  moving %s-%d %v to %v: %d of %d bytes", m.Topic, m.Partition, m.From, m.To, m.CopiedBytes, m.Bytes)
	}
	if t := s.Throttle; t.BackOff != "" || len(t.OperatorBrokers) > 0 {
		w.printf("  throttle %d: %s", t.BytesPerSecond, cmp.Or(t.BackOff, fmt.Sprint("an operator's on ", t.OperatorBrokers)))
	}
	for _, d := range s.Decommissions {
		w.printf("%s", strings.TrimSpace(fmt.Sprintf("- decommission %d %s: %d of %d replicas left %s", d.Broker, d.State, d.ReplicasLeft, d.Replicas, d.Blocked)))
	}
	for _, text := range s.Warnings {
		w.printf("  warning: %s", text)
	}
	for _, p := range view.Problems(w.in.NowMs) {
		w.printf("  problem %s: %s", p.Kind, p.Summary)
	}
}

func (w *world) printPartitions() {
	for topic := range w.in.Image.TopicsByName("") {
		for id, p := range topic.Partitions() {
			w.printf("%s-%d replicas %v, leader %d, ISR %v", topic.Name, id, p.Replicas, p.Leader, slices.Sorted(slices.Values(p.ISR)))
		}
	}
}

func (w *world) printConfigs() {
	before := len(w.trace)
	for c := range w.in.Image.Configs() {
		var values []string
		for _, key := range c.Keys() {
			switch value, _ := c.Get(key); {
			case c.Resource.Type == image.ResourceController:
				values = append(values, key[strings.Index(key, ":")+1:])
			case strings.Contains(key, ".replication.throttled."):
				values = append(values, strings.Replace(key, ".replication.throttled", "", 1)+"="+value)
			}
		}
		if len(values) > 0 {
			w.printf("%s %s: %s", c.Resource.Type.Name(), c.Resource.Name, strings.Join(values, " "))
		}
	}
	if len(w.trace) == before {
		w.printf("no throttles or entries")
	}
}
