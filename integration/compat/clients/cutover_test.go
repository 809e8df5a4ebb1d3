//go:build processes

package clients

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// The prefixes of topic names. Each mirrored topic has a control topic, which receives the same writes and is never mirrored.
const mirrored, control = "mirrored-", "control-"

// site is one of the two clusters of a mirror.
type site struct {
	*cluster.Clients
	t        *testing.T
	node     *cluster.Single
	producer *kgo.Client
}

func startSite(t *testing.T) *site {
	node := cluster.FormatSingleKvorum(t.Context(), t, map[string]string{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"})
	node.StartReady(t.Context(), t)
	s := &site{Clients: cluster.Connect(t, []string{node.Bootstrap}, kgo.MetadataMinAge(100*time.Millisecond)), t: t, node: node}
	s.producer, s.Timeout = s.NewClient(), 90*time.Second
	return s
}

// mirror runs a subcommand of `kvorum mirror`.
func (s *site) mirror(subcommand string, flags ...string) {
	s.t.Helper()
	args := append([]string{"mirror", subcommand, "dr", "-b", s.node.Bootstrap}, flags...)
	if out, err := output(s.t.Context(), nil, cluster.Binary(s.t), args...); err != nil {
		s.t.Fatalf("kvorum %v: %v\n%s", args, err, out)
	}
}

func (s *site) mirrorFrom(source *site) {
	s.mirror("create", "--source", source.node.Bootstrap, "--topics", mirrored+".*")
}

// awaitCopy waits until the mirror has copied all records and the offsets of the clients' groups, because a failover does not wait.
func (s *site) awaitCopy(source *site) {
	s.t.Helper()
	s.Eventually("the mirror to catch up", func(ctx context.Context) error {
		got, err := s.mirroredOffsets(ctx)
		want, sourceErr := source.mirroredOffsets(ctx)
		if !slices.Equal(got, want) {
			return fmt.Errorf("got the offsets %q, want %q", got, want)
		}
		return errors.Join(err, sourceErr)
	})
}

func (s *site) mirroredOffsets(ctx context.Context) (lines []string, _ error) {
	ends, err := s.Admin().ListEndOffsets(ctx)
	ends.Each(func(o kadm.ListedOffset) { lines = append(lines, fmt.Sprintln(o.Topic, o.Partition, o.Offset)) })
	for group := range subscribers {
		offsets, groupErr := s.Admin().FetchOffsets(ctx, group)
		offsets.Each(func(o kadm.OffsetResponse) { lines = append(lines, fmt.Sprintln(o.Topic, group, o.At)) })
		err = errors.Join(err, groupErr)
	}
	slices.Sort(lines)
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.HasPrefix(line, mirrored) }), err
}

// cutover holds a pair of topics for each combination of these traits, which form the topics' names:
//
//   - An idle topic receives nothing from before the mirror exists until the consumers have caught up. A busy topic receives records before and after
//     each step. An aborted topic is idle, but ends with a transaction that its producer or the failover has aborted.
//   - The groups either read a topic from the start, or resume at the end offset that they committed before the cutover.
//   - Each write to a rolling topic starts a new segment.
type cutover struct {
	t *testing.T
	// final has the control topics, and serves the consumers.
	final  *site
	names  []string
	writes int
}

func newCutover(source, final *site) *cutover {
	c := &cutover{t: source.t, final: final}
	for _, load := range []string{"idle", "busy", "aborted"} {
		for _, position := range []string{"start", "resume"} {
			c.names = append(c.names, load+"-"+position+"-appending", load+"-"+position+"-rolling")
		}
	}
	for prefix, s := range c.sides(source) {
		created, err := s.Admin().CreateTopics(c.t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, c.topics(prefix, "")...)
		s.NoError(errors.Join(err, created.Error()))
	}
	c.write(source, "", "first")
	return c
}

// sides maps each prefix to the cluster that accepts writes to its topics.
func (c *cutover) sides(primary *site) map[string]*site {
	return map[string]*site{mirrored: primary, control: c.final}
}

// topics returns the topics with a trait, or all topics if the trait is empty.
func (c *cutover) topics(prefix, trait string) (topics []string) {
	for _, name := range c.names {
		if strings.Contains(name, trait) {
			topics = append(topics, prefix+name)
		}
	}
	return topics
}

func (c *cutover) produce(client *kgo.Client, topics []string, value string) {
	c.writes++
	var records []*kgo.Record
	for _, topic := range topics {
		at := time.Now()
		if strings.HasSuffix(topic, "rolling") {
			at = at.AddDate(-2, 0, 8*c.writes) // segment.ms is 7 days.
		}
		records = append(records, &kgo.Record{Topic: topic, Timestamp: at, Value: []byte(value)})
	}
	cluster.Produce(c.t.Context(), c.t, client, records...)
}

func (c *cutover) write(primary *site, trait, value string) {
	for prefix, s := range c.sides(primary) {
		c.produce(s.producer, c.topics(prefix, trait), value)
	}
}

// begin writes to the aborted topics in a transaction, and returns the function that aborts it.
func (c *cutover) begin(s *site, prefix string) (abort func()) {
	client := s.NewClient(kgo.TransactionalID(prefix), kgo.TransactionTimeout(timeout))
	s.NoError(client.BeginTransaction())
	c.produce(client, c.topics(prefix, "aborted"), "uncommitted")
	return func() { s.NoError(client.EndTransaction(c.t.Context(), kgo.TryAbort)) }
}

// commit moves every client's group to the end of the topics in which it resumes.
func (c *cutover) commit(primary *site) {
	for prefix, s := range c.sides(primary) {
		ends, err := s.Admin().ListEndOffsets(c.t.Context(), c.topics(prefix, "resume")...)
		s.NoError(errors.Join(err, ends.Error()))
		for group := range subscribers {
			s.Eventually("the commit of "+group, func(ctx context.Context) error { return s.Admin().CommitAllOffsets(ctx, group, ends.Offsets()) })
		}
	}
}

// startMirror returns when the destination has caught up. The transaction in the mirrored topics is still open.
func (c *cutover) startMirror(source, destination *site) (abort func()) {
	destination.mirrorFrom(source)
	c.write(source, "busy", "mirrored")
	c.commit(source)
	c.begin(c.final, control)()
	abort = c.begin(source, mirrored)
	destination.awaitCopy(source)
	return abort
}

func TestClientsAfterPromotion(t *testing.T) {
	testtier.Peers(t)
	east, west := startSite(t), startSite(t)
	c := newCutover(east, west)
	abort := c.startMirror(east, west)
	abort()
	west.mirror("promote", "--yes")
	c.checkClients()
}

func TestClientsAfterFailover(t *testing.T) {
	testtier.Soak(t)
	east, west := startSite(t), startSite(t)
	c := newCutover(east, west)
	c.startMirror(east, west)
	east.node.Process().Kill()
	west.mirror("failover", "--yes")
	c.checkClients()
}

func TestClientsAfterFailback(t *testing.T) {
	testtier.Soak(t)
	east, west := startSite(t), startSite(t)
	c := newCutover(east, east)
	c.startMirror(east, west)
	west.mirror("failover", "--yes")
	c.produce(east.producer, c.topics(mirrored, "busy"), "diverged")
	c.write(west, "busy", "failed-over")
	west.mirror("reverse", "--yes")
	c.write(west, "busy", "reversed")
	c.commit(west)
	east.mirror("reverse", "--yes")
	east.producer = east.NewClient() // Applications restart after a cutover.
	c.checkClients()
}

// checkClients checks that each client reads the same offsets and values from each mirrored topic as from its control topic.
func (c *cutover) checkClients() {
	c.write(c.final, "busy", "cut-over")
	var all []*subscription
	for name, subscribe := range subscribers {
		s := &subscription{bootstrap: c.final.node.Bootstrap, group: name, topics: c.bothSides(""), records: map[string][]string{}}
		subscribe(c.t, s)
		all = append(all, s)
	}
	c.await(all, "start", "first")
	// The writes to the busy topics make the consumers fetch at the end of the other topics, before those receive their next record.
	for i, trait := range []string{"busy", "busy", "", ""} {
		value := fmt.Sprint("next-", i)
		c.write(c.final, trait, value)
		c.await(all, trait, value)
	}
	for _, name := range c.names {
		for _, s := range all {
			got, want := s.received(mirrored+name), s.received(control+name)
			if !slices.Equal(got, want) || (got[0] == "0 first") != strings.Contains(name, "start") {
				c.t.Errorf("%s read %q from %s, and %q from the control topic", s.group, got, mirrored+name, want)
			}
		}
		segments, err := filepath.Glob(filepath.Join(c.final.node.DataDir(), mirrored+name+"-0", "*.log"))
		if strings.HasSuffix(name, "rolling") && len(segments) < 3 {
			c.t.Errorf("%s has not rolled: got the segments %q and the error %v", mirrored+name, segments, err)
		}
	}
}

func (c *cutover) bothSides(trait string) []string {
	return append(c.topics(control, trait), c.topics(mirrored, trait)...)
}

// await waits until every client has received a value from every topic with a trait.
func (c *cutover) await(all []*subscription, trait, value string) {
	c.t.Helper()
	c.final.Eventually("the clients to receive "+value, func(context.Context) (missing error) {
		for _, s := range all {
			for _, topic := range c.bothSides(trait) {
				if got := s.received(topic); !slices.ContainsFunc(got, func(record string) bool { return strings.HasSuffix(record, " "+value) }) {
					missing = errors.Join(missing, fmt.Errorf("%s has read only %q from %s", s.group, got, topic))
				}
			}
		}
		return missing
	})
}
