package strays

import (
	"fmt"

	"kvorum/broker/deletion"
	"kvorum/internal/problem"
)

// Problems reports the strays to health checks. They are warnings, because every partition in the metadata is still served. It is safe for concurrent use.
func (c *Collector) Problems() []problem.Problem {
	im := c.cfg.Image()
	var all []problem.Problem
	for _, a := range c.cfg.Dirs.Strays.List() {
		p := problem.Problem{
			Kind: problem.StrayLogs, Partitions: []string{a.TopicPartition().String()},
			Summary: fmt.Sprintf("broker %d keeps stray logs that it cannot prove to be obsolete", c.cfg.Self),
			Impact:  "the logs use disk space, and may contain records that no replica has",
			Remedy:  "run `kvorum partitions strays list`, export the records that you need or recreate a lost topic with `kvorum topic adopt`, then delete the logs",
		}
		prefix, leaderLacksPrefix := c.prefixOf(a.ID)
		switch reason := a.Stray.Reason; {
		case a.Stray.Unique, leaderLacksPrefix && !prefix.expired:
			p.Summary = fmt.Sprintf("broker %d keeps stray logs with records that the partition's leader lacks", c.cfg.Self)
			p.Impact = "consumers cannot read these records, which may have been acknowledged"
		case !a.TopicID.IsZero() && im.Topic(a.TopicID) == nil && (reason == deletion.StrayUnassigned || reason == deletion.StrayUnknown):
			p.Summary = fmt.Sprintf("broker %d keeps stray logs of topics that are not in the metadata", c.cfg.Self)
			p.Impact = "consumers cannot read these records, and the logs use disk space"
			p.Remedy = "to recover a topic that a quorum recovery lost or that was deleted by mistake, run `kvorum topic adopt TOPIC`; otherwise run " +
				"`kvorum partitions strays delete --topics TOPIC`"
		}
		all = append(all, p)
	}
	return all
}
