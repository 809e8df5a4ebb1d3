package topic

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"kvorum/admin"
	"kvorum/admin/records"
	"kvorum/admin/topics"
	"kvorum/cmd/kvorum/internal/output"
)

// tieringConfig is the topic config that enables tiered storage.
const tieringConfig = "remote.storage.enable"

// tieringTables returns a table of the tiers of all tiered partitions, and a table of their errors.
func tieringTables(topics []topics.Topic) (tiers, failures [][]string) {
	tiers = [][]string{{"TOPIC", "PARTITION", "LOCAL-START", "REMOTE-END", "LOCAL-SIZE", "REMOTE-SIZE", "UPLOAD-LAG"}}
	failures = [][]string{{"TOPIC", "PARTITION", "REMOTE-STORAGE-ERROR"}}
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			t, id := p.Tiering, output.Decimal(int64(p.ID))
			if t == nil {
				continue
			}
			lag := size(t.UploadLagBytes)
			if t.UploadLagMs != nil && *t.UploadLagMs > 0 {
				lag += " (" + (time.Duration(*t.UploadLagMs) * time.Millisecond).Round(time.Second).String() + ")"
			}
			tiers = append(tiers, []string{topic.Name, id, offset(t.LocalStart), offset(t.RemoteEnd), size(t.LocalBytes), size(t.RemoteBytes), lag})
			if t.Error != "" {
				failures = append(failures, []string{topic.Name, id, t.Error})
			}
		}
	}
	return tiers, failures
}

// size formats a size that a broker reported, or returns a dash if n is nil.
func size(n *int64) string {
	if n == nil {
		return "-"
	}
	return output.Bytes(*n)
}

// warnOfStall explains why a consumer receives no records from a partition.
func warnOfStall(w io.Writer, s records.Stall) {
	where := output.PartitionName(s.Topic, s.Partition)
	if s.Offset >= 0 {
		where += " at offset " + output.Decimal(s.Offset)
	}
	output.Fprintf(w, "warning: the leader cannot serve %s (REPLICA_NOT_AVAILABLE), usually because remote storage is unreadable; still retrying. "+
		"Run `kvorum cluster health` for the cause, or read from the LOCAL-START offset that `kvorum topic describe %s` shows\n", where, s.Topic)
}

// warnOfUnusedLocalRetention warns if values limit the local tier of a topic that tiered reports as not tiered. Brokers accept such a config, and it has
// no effect. tiered is called only if values has such a limit and does not specify remote.storage.enable.
func warnOfUnusedLocalRetention(w io.Writer, values map[string]string, tiered func() bool) {
	if _, set := values[tieringConfig]; set {
		tiered = (&topics.Topic{Configs: values}).Tiered
	}
	for _, key := range []string{"local.retention.ms", "local.retention.bytes"} {
		if value, set := values[key]; set && value != "-2" && !tiered() {
			output.Fprintf(w, "warning: %s has no effect without %s=true\n", key, tieringConfig)
		}
	}
}

// discardedByDisabling reports whether a config change disables tiered storage, and describes the offsets that each partition would lose.
func discardedByDisabling(ctx context.Context, c *admin.Cluster, name string, values map[string]string, remove []string) (discarded []string, disables bool) {
	if _, set := values[tieringConfig]; !set && !slices.Contains(remove, tieringConfig) || (&topics.Topic{Configs: values}).Tiered() {
		return nil, false
	}
	described, _ := topics.Describe(ctx, c, []string{name}) // The change itself reports any error.
	if len(described) == 0 || !described[0].Tiered() {
		return nil, false
	}
	topics.Offsets(ctx, c, described)
	topics.Tiers(ctx, c, described)
	for _, p := range described[0].Partitions {
		switch partition := output.PartitionName(name, p.ID); {
		case p.Start == nil || p.Tiering == nil || p.Tiering.LocalStart == nil:
			discarded = append(discarded, "the records of "+partition+" that are not on its leader's disk")
		case *p.Start < *p.Tiering.LocalStart:
			discarded = append(discarded, fmt.Sprintf("offsets %d to %d of %s", *p.Start, *p.Tiering.LocalStart-1, partition))
		}
	}
	return discarded, true
}

// remainsTiered reports whether a topic is tiered after the removal of configs. It returns true if in doubt, so that no wrong warning is printed.
func remainsTiered(ctx context.Context, c *admin.Cluster, name string, removed []string) bool {
	if slices.Contains(removed, tieringConfig) {
		return false
	}
	topics, _ := topics.Describe(ctx, c, []string{name})
	return len(topics) == 0 || topics[0].Tiered()
}
