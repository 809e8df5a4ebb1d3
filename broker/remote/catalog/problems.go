package catalog

import (
	"fmt"
	"time"

	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
)

// stallTime is how long fetches must fail before that is a problem. Leader elections and restarts take less time.
const stallTime = 30 * time.Second

const (
	impactStopped = "the affected tiered partitions do not copy or delete remote segments, so local disks fill up; some remote records may be unreadable"
	remedyLimit   = "increase " + config.RemoteCatalogBytesKey + " on every broker with a rolling restart"
	remedyFull    = remedyLimit + ", or reduce the retention of tiered topics; a higher segment.bytes and kvorum.remote.copy.max.age.ms slow the growth"
	remedyDenied  = "add the principal that brokers use on the inter-broker listener to super.users, or allow it READ and WRITE on the topic"
	remedyAccept  = "set the cluster config kvorum.remote.metadata.accept.incomplete=true until this problem disappears, " +
		"and then run `kvorum storage remote verify`"
)

// Problems returns what keeps the catalog from being complete and current. A failed write is reported by the caller of Append, because only the caller
// knows whether the write is still needed.
func (c *Catalogs) Problems() []problem.Problem {
	im := c.cfg.Images.Load()
	if im.At().Offset == kafka.NoOffset {
		return nil
	}
	problems := c.topicProblems(im.TopicByName(Topic))
	if c.totals.nearlyFull() {
		problems = append(problems, problem.Problem{
			Kind: problem.RemoteCatalogUnavailable, Summary: fmt.Sprintf("the catalog of remote segments is close to its size limit of %d MiB", c.cfg.MaxBytes>>20),
			Impact: "brokers do not copy new segments, so local disks fill up", Remedy: remedyFull,
		})
	} else if c.totals.filling() {
		problems = append(problems, problem.Problem{
			Kind:    problem.RemoteCatalogAtRisk,
			Summary: fmt.Sprintf("the catalog of remote segments uses more than 60 %% of its size limit of %d MiB", c.cfg.MaxBytes>>20),
			Impact:  "brokers stop copying segments at 90 %, and a restored cluster may already need a higher limit", Remedy: remedyFull,
		})
	}
	if c.cfg.AcceptIncomplete() {
		problems = append(problems, problem.Problem{
			Kind: problem.RemoteCatalogAtRisk, Summary: "kvorum.remote.metadata.accept.incomplete is true",
			Impact: "brokers do not report records that are lost from " + Topic, Remedy: "remove the config after the recovery",
		})
	}
	for _, s := range c.allShards() {
		for _, p := range s.problems() {
			p.Partitions = []string{s.source.String()}
			problems = append(problems, p)
		}
	}
	return problems
}

// topicProblems returns the problems of the whole topic, which is nil if it does not exist.
func (c *Catalogs) topicProblems(topic *image.Topic) (problems []problem.Problem) {
	if err := c.createErr.Load(); err != nil && topic == nil {
		problems = append(problems, problem.Problem{
			Kind: problem.RemoteCatalogUnavailable, Summary: fmt.Sprintf("topic %s cannot be created: %v", Topic, *err),
			Impact: "no segment is copied to remote storage",
			Remedy: fmt.Sprintf("start at least %d brokers or lower rlmm.config.remote.log.metadata.topic.replication.factor, and allow the brokers' principal "+
				"to create the topic", c.cfg.NewTopic.ReplicationFactor),
		})
	}
	if shards := c.allShards(); len(shards) > 0 {
		if err := checkTopic(shards[0].source, topic); err != nil {
			remedy := "run `kvorum topic restore " + Topic + "`, and do not remove the brokers' " + sidecar.RemoteCatalog.Name + " files; " +
				"if the topic cannot be restored, " + remedyAccept
			if topic != nil {
				remedy = fmt.Sprintf("save the topic's records, create it again with %d partitions, and produce each record to its original partition; then %s",
					len(shards), remedyAccept)
			}
			problems = append(problems, problem.Problem{Kind: problem.RemoteCatalogIncomplete, Summary: err.Error(), Impact: impactStopped, Remedy: remedy})
		}
	}
	if topic == nil {
		return problems
	}
	if l := c.cfg.LogConfig(); l.Compact || l.Delete && (l.RetentionMs >= 0 || l.RetentionBytes >= 0) {
		problems = append(problems, problem.Problem{
			Kind: problem.RemoteCatalogAtRisk, Summary: "the retention or cleanup policy of " + Topic + " can delete records",
			Impact: "a broker that has not read the deleted records cannot find the remote segments that they describe",
			Remedy: "set cleanup.policy=delete, retention.ms=-1 and retention.bytes=-1 on the topic",
		})
	}
	return problems
}

func (s *shard) problems() (problems []problem.Problem) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	add := func(kind problem.Kind, summary, remedy string) {
		problems = append(problems, problem.Problem{Kind: kind, Summary: summary, Impact: impactStopped, Remedy: remedy})
	}
	if s.lost != "" {
		add(problem.RemoteCatalogIncomplete, Topic+" has lost records: "+s.lost, "produce the lost records again if you have a copy; then "+remedyAccept)
	}
	if s.skipped != "" {
		add(problem.RemoteCatalogIncomplete, "a record of "+Topic+" was skipped: "+s.skipped,
			"if a later release wrote the record, upgrade this broker; if the record was produced by mistake, "+remedyAccept)
	}
	switch {
	case denied(s.readErr):
		add(problem.RemoteCatalogUnavailable, "the brokers' principal is not authorized to read "+Topic, remedyDenied)
	case s.readErr != nil && time.Since(s.failingSince) >= stallTime:
		add(problem.RemoteCatalogUnavailable, fmt.Sprintf("%s cannot be read: %v", Topic, s.readErr),
			"make sure that the partition has a leader, and that this broker can reach the leader's inter-broker listener")
		problems[len(problems)-1].Case = problem.SlowCheck
	}
	return problems
}
