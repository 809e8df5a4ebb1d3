package controller

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
	"kvorum/protocol/errcode"
)

// unconfigured is a cluster without replication configs. Its bootstrap records, including the placeholder, are the same as in kvorum 0.10.0.
type unconfigured struct {
	*world
	t *testing.T
}

func newUnconfigured(t *testing.T, brokers ...kafka.BrokerID) unconfigured {
	u := unconfigured{newWorld(t, image.MaxMetadataVersion, DefaultFeatures(image.MaxMetadataVersion)), t}
	u.in.Settings.NumPartitions, u.in.Settings.DeleteTopicEnable = 2, true
	u.start(brokers...)
	return u
}

func (u unconfigured) create(name string, factor int16, changes ...func(*kmsg.CreateTopicsRequestTopic)) kmsg.CreateTopicsResponseTopic {
	u.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: factor}
	for _, change := range changes {
		change(&topic)
	}
	d, resp := CreateTopics(u.in, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	wantError(u.t, "create "+name, resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage, errcode.None, "")
	u.apply(d)
	return resp.Topics[0]
}

func withMinISR(text string) func(*kmsg.CreateTopicsRequestTopic) {
	return func(t *kmsg.CreateTopicsRequestTopic) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: minISRKey, Value: &text})
	}
}

// setMinISR changes the value of a topic, or of the cluster if topic is empty. An empty value deletes the config.
func (u unconfigured) setMinISR(topic, value string) errcode.Code {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: minISRKey, Value: &value}}}
	if topic == "" {
		r.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	if value == "" {
		r.Configs[0].Op = kmsg.IncrementalAlterConfigOpDelete
	}
	d, resp := IncrementalAlterConfigs(u.in, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
	u.apply(d)
	return errcode.Code(resp.Resources[0].ErrorCode)
}

// reassignAll gives every partition of a topic the same target. Without a target, it cancels the reassignments.
func (u unconfigured) reassignAll(topic string, target ...int32) {
	u.t.Helper()
	for b := range u.in.Image.Brokers() {
		u.heartbeat(u.beat(b.ID))
	}
	requested := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
	for id := range u.in.Image.TopicByName(topic).Partitions() {
		requested.Partitions = append(requested.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: int32(id), Replicas: target})
	}
	d, resp := AlterPartitionReassignments(u.in, &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{requested}})
	if d.Deferred != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		u.t.Fatalf("reassign %s: %v %+v", topic, d.Deferred, resp)
	}
	u.apply(d)
}

// catchUp puts every running replica into its ISR, as the leaders would.
func (u unconfigured) catchUp() {
	pass := newPartitionPass(u.in)
	for ref, part := range partitionsOf(u.in.Image, kafka.NoLeader) {
		c := pass.change(ref, part)
		c.isr = slices.DeleteFunc(slices.Clone(part.Replicas), func(id kafka.BrokerID) bool { return !u.in.Image.Broker(id).Active() })
		c.mayComplete = true
		pass.apply(ref, c)
	}
	u.apply(pass.decision())
}

// settle runs the raise until it has nothing left to do.
func (u unconfigured) settle() {
	u.t.Helper()
	for range 10 {
		u.catchUp()
		d := RaiseReplication(u.in)
		if len(d.Records) == 0 {
			return
		}
		u.apply(d)
	}
	u.t.Fatal("the raise does not end")
}

// want checks the number of replicas of every partition, and the effective min.insync.replicas.
func (u unconfigured) want(topic string, factor, minISR int) {
	u.t.Helper()
	for id, p := range u.in.Image.TopicByName(topic).Partitions() {
		if len(p.Replicas) != factor {
			u.t.Fatalf("%s-%d has %s, want %d replicas", topic, id, partitionText(p), factor)
		}
	}
	if got := minInSyncReplicas(u.in.Image, u.in.Settings, topic); got != minISR {
		u.t.Fatalf("%s has min.insync.replicas=%d, want %d", topic, got, minISR)
	}
}

func (u unconfigured) wantNoRaises() {
	u.t.Helper()
	if left := slices.Collect(replication.AwaitingRaise(u.in.Image)); len(left) > 0 {
		u.t.Fatalf("the topics %v still await a raise", left)
	}
}

func TestDefaultReplicationFollowsTheBrokerCount(t *testing.T) {
	u := newUnconfigured(t)
	for i, want := range [][2]int{{1, 1}, {2, 1}, {3, 2}, {3, 2}} {
		u.start(kafka.BrokerID(i + 1))
		name := fmt.Sprint("on-", i+1)
		created := u.create(name, -1)
		u.want(name, want[0], want[1])
		c := created.Configs[slices.IndexFunc(created.Configs, func(c kmsg.CreateTopicsResponseTopicConfig) bool { return c.Name == minISRKey })]
		if *c.Value != fmt.Sprint(want[1]) || config.Source(c.Source) == config.FromTopic {
			t.Errorf("the response for %s has min.insync.replicas=%s from source %d", name, *c.Value, c.Source)
		}
	}
}

func TestStoppedBrokersCountForTheDefaultReplication(t *testing.T) {
	for name, change := range map[string]record.BrokerRegistrationChangeRecord{"fenced": {Fenced: 1}, "shutting down": {InControlledShutdown: 1}} {
		t.Run(name, func(t *testing.T) {
			u := newUnconfigured(t, 1, 2, 3)
			change.BrokerID, change.BrokerEpoch = 3, u.in.Image.Broker(3).Epoch
			u.apply(Decision{Records: []record.Message{{Record: &change, Version: 1}}})
			u.create("t", -1)
			u.want("t", 3, 2)
			if p := u.partition("t", 0); len(p.ISR) != 2 || slices.Contains(p.ISR, 3) {
				t.Errorf("got %s, want brokers 1 and 2 in sync", partitionText(p))
			}
			u.wantNoRaises()
		})
	}
}

func TestMinISRRisesOnlyWhenTheCopiesAreInSync(t *testing.T) {
	u := newUnconfigured(t, 1)
	u.create("t", -1)
	u.start(2)
	u.settle()
	u.want("t", 2, 1)
	d, _ := CreatePartitions(u.in, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 5}}})
	u.apply(d)
	u.register(u.registration(3, 1))
	u.settle()
	u.want("t", 2, 1) // Broker 3 is still fenced.
	u.heartbeat(u.beat(3))
	for range 2 {
		u.apply(RaiseReplication(u.in))
		u.want("t", 3, 1)
	}
	if p := u.partition("t", 4); !slices.Equal(p.Adding, []kafka.BrokerID{3}) || len(p.Removing) > 0 {
		t.Errorf("got %s, want a reassignment that only adds broker 3", partitionText(p))
	}
	u.settle()
	u.want("t", 3, 2)
	u.wantNoRaises()
}

func TestRaiseIsLimitedAndSpreadsOverRacks(t *testing.T) {
	u := newUnconfigured(t)
	for i, rack := range []string{"a", "a", "b", "b", "c"} {
		req := u.registration(kafka.BrokerID(i+1), 1)
		req.Rack = &rack
		u.register(req)
		u.heartbeat(u.beat(kafka.BrokerID(i + 1)))
		if i == 0 {
			u.create("t", -1, func(t *kmsg.CreateTopicsRequestTopic) { t.NumPartitions = maxRaising + 100 })
		}
	}
	for range 2 {
		u.apply(RaiseReplication(u.in))
		if n := len(reassigning(u.in.Image.TopicByName("t"))); n != maxRaising {
			t.Fatalf("%d partitions are being reassigned, want %d", n, maxRaising)
		}
	}
	u.settle()
	u.want("t", 3, 2)
	counts := map[kafka.BrokerID]int{}
	for _, p := range partitionsOf(u.in.Image, kafka.NoLeader) {
		for _, id := range p.Replicas {
			counts[id]++
		}
	}
	if got := fmt.Sprint(counts); got != "map[1:600 3:300 4:300 5:600]" {
		t.Errorf("the brokers have %s replicas", got)
	}
}

func TestRaiseLeavesADecommissionADestination(t *testing.T) {
	u := newUnconfigured(t, 1)
	u.create("t", -1)
	u.start(2, 3)
	u.apply(Decision{Records: []record.Message{balancerstate.Decommissions.Put(1, balancerstate.Decommission{})}})
	u.settle()
	u.want("t", 2, 1)
}

func TestExplicitReplicationFactorIsNotRaised(t *testing.T) {
	u := newUnconfigured(t, 1)
	u.create("requested", 1)
	u.create("assigned", -1, func(t *kmsg.CreateTopicsRequestTopic) {
		t.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}}
	})
	u.in.Settings.DefaultReplicationFactor = 1
	u.create("configured", -1)
	u.create(kafka.TransactionsTopic, 3, replication.RequestDefaultFactor, withMinISR(config.StoredDefault(2)))
	u.want(kafka.TransactionsTopic, 1, 1)
	u.start(2, 3)
	u.settle()
	for _, name := range []string{"requested", "assigned", "configured"} {
		u.want(name, 1, 1)
	}
	u.want(kafka.TransactionsTopic, 3, 2)
	u.create("three", 3)
	u.want("three", 3, 2)
}

func TestExplicitMinISRWins(t *testing.T) {
	for _, value := range []int{1, 3} {
		text := fmt.Sprint(value)
		for name, set := range map[string]func(unconfigured){
			"cluster":    func(u unconfigured) { u.setMinISR("", text) },
			"controller": func(u unconfigured) { u.in.Settings.Static[minISRKey] = text },
			"broker": func(u unconfigured) {
				req := u.registration(4, 1)
				f := replication.BrokerFeatures(map[string]string{minISRKey: text})[0]
				req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MaxSupportedVersion: f.MaxSupportedVersion})
				u.register(req)
			},
		} {
			t.Run(name+"="+text, func(t *testing.T) {
				u := newUnconfigured(t, 1)
				u.create("raised", -1)
				set(u)
				u.start(2, 3)
				u.create("new", -1)
				u.create("own", -1, withMinISR("2"))
				u.settle()
				u.want("raised", 3, value)
				u.want("new", 3, value)
				u.want("own", 3, 2)
			})
		}
	}
}

func TestTopicMinISRSurvivesTheRaise(t *testing.T) {
	u := newUnconfigured(t, 1)
	u.create("t", -1)
	u.setMinISR("t", "1")
	u.start(2, 3)
	u.settle()
	u.want("t", 3, 1)
	u.setMinISR("t", "")
	u.want("t", 3, 2)
}

func TestLaterClusterMinISRReplacesStoredDefaults(t *testing.T) {
	u := newUnconfigured(t, 1, 2, 3)
	u.create("default", -1)
	u.create("own", -1)
	u.setMinISR("own", "2")
	u.create(kafka.TransactionsTopic, 3, withMinISR(config.StoredDefault(2)))
	shrink, isr := record.NewPartitionChangeRecord(), u.partition("default", 0).ISR
	shrink.TopicID, shrink.PartitionID = u.in.Image.TopicByName("default").ID, 0
	shrink.ISR, shrink.EligibleLeaderReplicas = isr[:1], isr[1:2]
	u.apply(Decision{Records: []record.Message{{Record: shrink, Version: 2}}})
	for _, value := range []int{1, 3} {
		u.setMinISR("", fmt.Sprint(value))
		u.want("default", 3, value)
		u.want("own", 3, 2)
		u.want(kafka.TransactionsTopic, 3, 2)
		if p := u.partition("default", 0); len(p.ELR) > 0 {
			t.Errorf("got %s, want no ELR after the minimum has changed", partitionText(p))
		}
	}
}

func TestPlaceholderFromAClientKeepsStoredDefaults(t *testing.T) {
	u := newUnconfigured(t, 1, 2, 3)
	u.create("before", -1)
	u.setMinISR("", replication.MarkedPlaceholder())
	d, _ := AlterConfigs(u.in, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: minISRKey, Value: new("1")}}},
	}})
	u.apply(d)
	if got, _ := u.in.Image.ConfigValue(image.Resource{Type: image.ResourceBroker}, minISRKey); got != replication.MarkedPlaceholder() {
		t.Errorf("a client that repeated the placeholder has changed it to %q", got)
	}
	u.create("after", -1)
	u.want("before", 3, 2)
	u.want("after", 3, 2)
	u.setMinISR("", "1")
	u.want("before", 3, 1)
}

func TestReplacingAllConfigsKeepsTheDefaultMinISR(t *testing.T) {
	u := newUnconfigured(t, 1, 2, 3)
	u.create("t", -1)
	d, resp := AlterConfigs(u.in, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("5")}}},
		{ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: minISRKey, Value: new("1")}}},
	}})
	for _, r := range resp.Resources {
		wantError(t, r.ResourceName, r.ErrorCode, r.ErrorMessage, errcode.None, "")
	}
	u.apply(d)
	u.want("t", 3, 2)
	u.create("later", -1)
	u.want("later", 3, 2)
}

func TestOperatorsReassignmentEndsTheRaise(t *testing.T) {
	for name, test := range map[string]struct {
		target         []int32
		factor, minISR int
	}{
		"canceled":   {nil, 1, 1},
		"fewer":      {[]int32{1, 2}, 2, 1},
		"other move": {[]int32{3, 2, 1}, 3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			u := newUnconfigured(t, 1)
			u.create("t", -1)
			u.start(2, 3)
			u.apply(RaiseReplication(u.in))
			u.reassignAll("t", test.target...)
			u.settle()
			u.want("t", test.factor, test.minISR)
			u.wantNoRaises()
		})
	}
}

func TestCancelingACopyToAStoppedBrokerDoesNotEndTheRaise(t *testing.T) {
	u := newUnconfigured(t, 1)
	u.create("t", -1, func(t *kmsg.CreateTopicsRequestTopic) { t.NumPartitions = 1 })
	u.start(2)
	u.apply(RaiseReplication(u.in))
	u.fence(2)
	u.start(3, 4)
	if code := u.reassign("t"); code != errcode.None {
		t.Fatalf("the cancellation returns %s", code)
	}
	u.settle()
	u.want("t", 3, 2)
}

func TestMoveDoesNotEndTheRaise(t *testing.T) {
	u := newUnconfigured(t, 1, 2)
	u.create("t", -1)
	u.reassignAll("t", 2, 1)
	u.start(3)
	u.settle()
	u.want("t", 3, 2)
	u.reassignAll("t", 2, 1)
	u.settle()
	u.want("t", 2, 1)
}

func TestDeletionEndsTheRaise(t *testing.T) {
	u := newUnconfigured(t, 1)
	u.create("t", -1)
	d, _ := DeleteTopics(u.in, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}})
	u.apply(d)
	u.wantNoRaises()
	id := u.create("t", -1).TopicID
	u.apply(Decision{Records: []record.Message{message(&record.RemoveTopicRecord{TopicID: id})}}) // as kvorum 0.10.0 deletes it
	u.start(2)
	u.settle()
	u.wantNoRaises()
}

func TestGuardrailsSeeTheDefaultMinISR(t *testing.T) {
	u := newUnconfigured(t, 1, 2, 3)
	rule := `{"mode":"enforce","min_insync_replicas":2}`
	u.apply(Decision{Records: []record.Message{configRecord(image.Resource{Type: image.ResourceController, Name: "guardrails"}, "safe", &rule)}})
	u.create("t", -1)
	if code := u.setMinISR("", "1"); code != errcode.PolicyViolation {
		t.Errorf("lowering the cluster-wide value returns %s", code)
	}
	u.reassignAll("t", 1, 2)
	u.settle()
	u.want("t", 2, 2)
}
