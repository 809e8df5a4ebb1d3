//go:build processes

package zookeeper

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// passwordOf returns the password of a test user.
func passwordOf(user string) string { return "password-of-" + user }

// users creates SCRAM users.
func users(ctx context.Context, t *testing.T, adm *kadm.Client, names ...string) {
	t.Helper()
	for _, user := range names {
		results, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: passwordOf(user)}})
		if err == nil {
			err = results.Error()
		}
		if err != nil {
			t.Fatalf("user %s: %v", user, err)
		}
	}
}

// aclProbe continuously checks which operations several users may perform on the topic "orders".
type aclProbe struct {
	clients map[string]*kgo.Client
	leader  func(context.Context) (int32, kadm.TopicID, error) // returns the leader of the topic's first partition
	want    map[string]bool                                    // whether the operation is allowed, keyed by "USER OPERATION"
	stop    context.CancelFunc
	done    chan struct{}

	mu     sync.Mutex
	checks int
	wrong  []string
}

// operations lists the operations to try. Each is harmless or has no effect. A denied operation fails with one of the errors in denials.
var operations = map[string]func(ctx context.Context, r *aclProbe, c *kgo.Client) error{
	"writes": func(ctx context.Context, _ *aclProbe, c *kgo.Client) error {
		return c.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr()
	},
	"reads": func(ctx context.Context, r *aclProbe, c *kgo.Client) error { return r.fetch(ctx, c) },
	"describes": func(ctx context.Context, _ *aclProbe, c *kgo.Client) error {
		topics, err := kadm.NewClient(c).ListTopics(ctx, "orders")
		return errors.Join(err, topics["orders"].Err)
	},
	"describes configs": func(ctx context.Context, _ *aclProbe, c *kgo.Client) error {
		configs, err := kadm.NewClient(c).DescribeTopicConfigs(ctx, "orders")
		if err != nil {
			return err
		}
		return configs[0].Err
	},
	"creates topics": func(ctx context.Context, _ *aclProbe, c *kgo.Client) error {
		topics, err := kadm.NewClient(c).ValidateCreateTopics(ctx, 1, 1, nil, "orders-2")
		return errors.Join(err, topics["orders-2"].Err)
	},
	"finds the coordinator": func(ctx context.Context, _ *aclProbe, c *kgo.Client) error {
		return kadm.NewClient(c).FindGroupCoordinators(ctx, "readers")["readers"].Err
	},
}

// fetch fetches records from the leader.
func (r *aclProbe) fetch(ctx context.Context, c *kgo.Client) error {
	leader, id, err := r.leader(ctx)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.MaxBytes = -1, -1, 1000
	topic, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	part.PartitionMaxBytes = 1000
	topic.Topic, topic.TopicID, topic.Partitions = "orders", id, append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, c.Broker(int(leader)))
	if err != nil {
		return err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return errors.Join(kerr.ErrorForCode(resp.ErrorCode), errors.New("the response has no partition"))
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

var denials = []error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed}

// aclProbe creates users and ACLs, and starts probing in the background.
func (c *securedCluster) aclProbe(ctx context.Context, t *testing.T, adm *kadm.Client) *aclProbe {
	t.Helper()
	names := []string{"alice", "bob", "carol", "dave"}
	users(ctx, t, adm, names...)
	for _, b := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").AllowHosts("*").Operations(kadm.OpWrite),
		kadm.NewACLs().Topics("orders").Groups("readers").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:bob").AllowHosts("*").Operations(kadm.OpRead),
		kadm.NewACLs().Topics("ord").ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:carol").AllowHosts("*").Operations(kadm.OpAll),
		kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:carol").DenyHosts("*").Operations(kadm.OpWrite),
	} {
		results, err := adm.CreateACLs(ctx, b)
		for _, r := range results {
			err = errors.Join(err, r.Err)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	background, stop := context.WithCancel(ctx)
	r := &aclProbe{clients: map[string]*kgo.Client{}, want: map[string]bool{}, stop: stop, done: make(chan struct{})}
	r.leader = func(ctx context.Context) (int32, kadm.TopicID, error) {
		topics, err := adm.ListTopics(ctx, "orders")
		return topics["orders"].Partitions[0].Leader, topics["orders"].ID, err
	}
	for _, name := range names {
		r.clients[name] = c.user(t, name, kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(50*time.Millisecond))
	}
	allowed := []string{"alice writes", "alice describes", "bob reads", "bob describes", "bob finds the coordinator",
		"carol reads", "carol describes", "carol describes configs", "carol creates topics"}
	for name := range r.clients {
		for op := range operations {
			r.want[name+" "+op] = slices.Contains(allowed, name+" "+op)
		}
	}
	r.round(ctx, t) // waits until every broker enforces the ACLs
	go func() {
		defer close(r.done)
		for background.Err() == nil {
			r.probe(background)
		}
	}()
	t.Cleanup(func() { stop(); <-r.done })
	return r
}

// probe tries every operation once as every user and records wrong authorization decisions. An operation that fails for another reason, such as a
// broker restart, is inconclusive, and probe returns its error.
func (r *aclProbe) probe(ctx context.Context) (unknown map[string]error) {
	unknown = map[string]error{}
	for _, cell := range slices.Sorted(maps.Keys(r.want)) {
		name, op, _ := strings.Cut(cell, " ")
		time.Sleep(20 * time.Millisecond) // rate limit
		one, cancel := context.WithTimeout(ctx, 10*time.Second)
		err := operations[op](one, r, r.clients[name])
		cancel()
		denied := slices.ContainsFunc(denials, func(denial error) bool { return errors.Is(err, denial) })
		if err != nil && !denied {
			unknown[cell] = err
			continue
		}
		r.mu.Lock()
		if r.checks++; denied == r.want[cell] {
			r.wrong = append(r.wrong, time.Now().Format("15:04:05.000 ")+cell+map[bool]string{true: ": denied", false: ": allowed"}[denied])
		}
		r.mu.Unlock()
	}
	return unknown
}

// round repeats probe until every operation has a conclusive and correct result.
func (r *aclProbe) round(ctx context.Context, t *testing.T) {
	t.Helper()
	var wrong []string
	var unknown map[string]error
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		r.mu.Lock()
		r.wrong = nil
		r.mu.Unlock()
		unknown = r.probe(ctx)
		if wrong = r.wrong; len(unknown)+len(wrong) == 0 {
			return
		}
	}
	t.Fatalf("wrong authorization decisions: %q; inconclusive: %v", wrong, unknown)
}

func (r *aclProbe) checkCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checks
}

// check stops the probe. It checks that all decisions so far were correct, and that a final round is conclusive.
func (r *aclProbe) check(ctx context.Context, t *testing.T) {
	t.Helper()
	waitUntil(t, "more authorization checks", func() bool { return r.checkCount() >= 2*len(r.want) })
	r.stop()
	<-r.done
	t.Logf("%d authorization checks for %d users", r.checks, len(r.clients))
	if len(r.wrong) > 0 {
		t.Errorf("%d of %d authorization decisions were wrong: %q", len(r.wrong), r.checks, r.wrong[:min(20, len(r.wrong))])
	}
	r.round(ctx, t)
}
