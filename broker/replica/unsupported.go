package replica

import (
	"fmt"
	"strings"

	"kvorum/internal/problem"
)

// SupportProblems reports the replicas whose topic has configs that this broker cannot apply.
func (ps *Partitions) SupportProblems() []problem.Problem {
	var found []problem.Problem
	set := ps.newSettings(ps.image.Load())
	for _, p := range ps.Hosted() {
		report := func(variant problem.Case, summary, impact, remedy string) {
			found = append(found, problem.Problem{
				Kind: problem.UnsupportedPartition, Case: variant, Summary: summary, Impact: impact, Remedy: remedy, Partitions: []string{p.name.String()},
			})
		}
		switch s := set.of(p.name.Topic).support; {
		case set.of(p.name.Topic).log.TieringUnavailable:
			report("", "replicas of topics with remote.storage.enable=true are offline, because tiered storage is disabled on this broker",
				"This broker neither leads nor follows these partitions. Their local and remote segments are unchanged.",
				"Set kvorum.remote.storage.url to the cluster's bucket and restart this broker, or reassign the replicas with `kvorum partitions move`.")
		case len(s.InvalidCleanup) > 0:
			report(problem.StillServed, fmt.Sprintf("kvorum cannot parse the value of the topic config %s", strings.Join(s.InvalidCleanup, ", ")),
				"Retention and compaction are suspended on this broker, so these partitions continue to grow.",
				"Set a valid value, or reassign the replicas to Apache Kafka brokers.")
		case len(s.Ignored) > 0:
			report(problem.StillServed, fmt.Sprintf("kvorum does not recognize the topic config %s, or cannot parse its value", strings.Join(s.Ignored, ", ")),
				"This broker ignores the config, so it may behave differently from Apache Kafka brokers.",
				"Delete or correct the config, or reassign the replicas to Apache Kafka brokers.")
		}
	}
	return found
}
