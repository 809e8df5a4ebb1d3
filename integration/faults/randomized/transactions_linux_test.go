//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
)

const (
	ordersTopic  = "incoming"
	copiesTopic  = "copies"
	copiersGroup = "copiers"
)

func (c *counters) awaitNoOpenTransaction() {
	c.t.Helper()
	c.await("every last stable offset has reached the end offset", func(ctx context.Context) error {
		topics := []string{copiesTopic, ordersTopic, "__consumer_offsets"}
		ends, err := c.admin.ListEndOffsets(ctx, topics...)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		stable, err := c.admin.ListCommittedOffsets(ctx, topics...)
		err = errors.Join(err, stable.Error())
		stable.Each(func(o kadm.ListedOffset) {
			if end, _ := ends.Lookup(o.Topic, o.Partition); o.Offset != end.Offset {
				err = fmt.Errorf("%s-%d has last stable offset %d and end offset %d", o.Topic, o.Partition, o.Offset, end.Offset)
			}
		})
		return err
	})
}

// await waits until the condition returns no error.
func (c *counters) await(what string, is func(context.Context) error) {
	c.t.Helper()
	if err := cluster.Until(c.ctx, recoveryTimeout, is); err != nil {
		c.t.Fatalf("timed out after %v waiting until %s: %v\n%s", recoveryTimeout, what, err, c.report())
	}
}

// checkCopies compares the committed copies and the committed offset with the history.
func (c *counters) checkCopies(offset int64) {
	c.t.Helper()
	o := history.Copied{Committed: c.committed(), Offsets: map[int32]int64{0: offset}}
	for at := range c.ordered {
		o.Read = append(o.Read, history.Position{Offset: at})
	}
	violations := c.history.Check(o)
	for _, v := range violations[:min(len(violations), 20)] {
		c.t.Error(v)
	}
	transactions, copies := c.history.Counts()
	c.t.Logf("%d records acknowledged as copies of %d orders in %d transactions; %d copies in total; %d violations",
		len(o.Committed), len(o.Read), transactions, copies, len(violations))
}

// committed returns the copies that a read_committed consumer gets.
func (c *counters) committed() map[history.Position]string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.ctx, recoveryTimeout)
	defer cancel()
	ends, err := c.admin.ListCommittedOffsets(ctx, copiesTopic)
	if err = errors.Join(err, ends.Error()); err != nil {
		c.t.Fatal(err)
	}
	client := c.client(kgo.ConsumeTopics(copiesTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	all, err := cluster.ReadRecords(ctx, client, ends[copiesTopic])
	if err != nil {
		c.t.Fatal(err)
	}
	return all
}
