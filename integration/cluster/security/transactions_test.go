//go:build processes

package security

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

const partitions = 3

// TestTransactions runs transactions in a secured cluster with one Apache Kafka broker and two kvorum brokers.
func TestTransactions(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	w := startCluster(t)
	apache := w.quorum.Brokers(w.ctx, t, kit.StartDriver(t), w.security.Properties(), kit)
	brokers := w.quorum.StartKvorumBrokers(w.ctx, t, 2, w.security.Properties())
	w.checkTransactions("orders", apache[0].Listener, brokers[0].Client, brokers[1].Client)
}

// checkTransactions aborts and commits transactions as user, in a topic with a partition on each of three brokers, so that transaction markers are
// sent between brokers. The user may write only to this topic and use only one transactional ID.
func (w *securedCluster) checkTransactions(user string, seeds ...string) {
	w.Helper()
	super := cluster.NewClient(w, append(w.security.Client(), kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(user), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.AlwaysRetryEOF())...)
	defer super.Close()
	cluster.CreateTopic(w.ctx, w.T, kadm.NewClient(super), partitions, 3, nil, user)
	admin := kadm.NewClient(super)
	created, err := admin.AlterUserSCRAMs(w.ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: user}})
	if err = errors.Join(err, created.Error()); err != nil {
		w.Fatal(err)
	}
	allowed, err := admin.CreateACLs(w.ctx, kadm.NewACLs().Topics(user).TransactionalIDs(user).ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpWrite).Allow("User:"+user).AllowHosts("*"))
	for _, one := range allowed {
		err = errors.Join(err, one.Err)
	}
	if err != nil {
		w.Fatal(err)
	}
	client := func(options ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(options, kgo.DialTLSConfig(w.security.TLS), kgo.AlwaysRetryEOF(),
			kgo.SASL(scram.Auth{User: user, Pass: user}.AsSha512Mechanism()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		if err != nil {
			w.Fatal(err)
		}
		return c
	}
	for _, seed := range seeds { // Apache Kafka brokers apply ACLs after a short delay.
		cluster.WaitUntil(w.T, seed+" has the ACLs of "+user, func() bool {
			c := client(kgo.SeedBrokers(seed))
			defer c.Close()
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.CoordinatorType, req.CoordinatorKeys = 1, []string{user}
			res, err := req.RequestWith(w.ctx, c.SeedBrokers()[0])
			return err == nil && res.Coordinators[0].ErrorCode == 0
		})
	}
	begin := func(id string) (*kgo.Client, error) {
		c := client(kgo.SeedBrokers(seeds...), kgo.TransactionalID(id))
		w.Cleanup(c.Close)
		return c, c.BeginTransaction()
	}
	c, err := begin(user)
	if err != nil {
		w.Fatal(err)
	}
	write := func(value string, end kgo.TransactionEndTry) {
		w.Helper()
		for p := range int32(partitions) {
			cluster.Produce(w.ctx, w, c, &kgo.Record{Topic: user, Partition: p, Value: []byte(value)})
		}
		if err := c.EndTransaction(w.ctx, end); err != nil {
			w.Fatal(err)
		}
	}
	write("aborted", kgo.TryAbort)
	if err := c.BeginTransaction(); err != nil {
		w.Fatal(err)
	}
	write("committed", kgo.TryCommit)
	var read []string
	cluster.WaitUntil(w.T, "committed records of "+user, func() bool {
		super.PollFetches(w.ctx).EachRecord(func(r *kgo.Record) { read = append(read, string(r.Value)) })
		return len(read) >= partitions
	})
	if !slices.Equal(read, slices.Repeat([]string{"committed"}, partitions)) {
		w.Errorf("unexpected committed records %v", read)
	}
	if _, err := begin("unauthorized"); !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		w.Errorf("%s with an unauthorized transactional ID: got %v, want TRANSACTIONAL_ID_AUTHORIZATION_FAILED", user, err)
	}
}
