package mirror

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/mirror"
)

// preflight adds totals to a broker's preflight.
type preflight struct {
	mirror.Preflight
	// Bytes is the size of one replica of all topics, or -1 if the size of any topic is unknown.
	Bytes     int64 `json:"bytes"`
	Estimated bool  `json:"estimated"`
	// ExpectedSeconds is the duration of the initial copy at the lower of the measured rate and the limit, or -1 if it is unknown.
	ExpectedSeconds int64 `json:"expected_seconds"`

	partitions int
	// basis names the rate that ExpectedSeconds is based on.
	basis string
}

func runPreflight(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, change mirror.Change) (*preflight, error) {
	found, err := mirrors.Preflight(ctx, c, change.Mirror, *change.Settings, change.Credentials)
	switch {
	case err != nil && change.Action == mirror.Create && len(change.Credentials) == 0:
		return nil, fmt.Errorf("preflight of mirror %s without TLS or SASL (see --source-config): %w", change.Mirror, err)
	case err != nil:
		return nil, fmt.Errorf("preflight of mirror %s: %w", change.Mirror, err)
	}
	p := totalOf(*found, change.Settings.BytesPerSecond)
	if len(p.Topics) == 0 {
		warnf(cmd, "no topic matches %q: the pattern must match the whole name, and the source lists only the topics that the principal may describe",
			change.Settings.Topics)
	}
	for _, text := range p.Matched {
		output.Fprintln(cmd.ErrOrStderr(), "note:", text)
	}
	for _, text := range p.Unmatched {
		warnf(cmd, "%s", text)
	}
	if slices.ContainsFunc(p.Findings, func(f mirror.Finding) bool { return f.Kind == mirror.TopicExists }) {
		warnf(cmd, "some selected topics already exist here and will not be copied: exclude them with --exclude-topics; if the source has mirrored them "+
			"from this cluster, do not delete them, but run `kvorum mirror reverse` against the source")
	}
	if output.Structured(cmd) {
		return p, nil
	}
	table := output.Printer{Format: output.Table}
	err = table.PrintTables(cmd, nil, p.topicRows(), p.notCopiedRows(), findingRows(p.Findings), p.summaryRows(change.Settings.ReplicationFactor))
	output.Fprintln(cmd.OutOrStdout())
	return p, err
}

// totalOf adds up the topics of a preflight. limit is the bandwidth limit, or 0.
func totalOf(found mirror.Preflight, limit int64) *preflight {
	p := &preflight{Preflight: found, ExpectedSeconds: -1}
	for _, t := range found.Topics {
		p.partitions, p.Estimated = p.partitions+t.Partitions, p.Estimated || t.Estimated
		if p.Bytes >= 0 {
			p.Bytes += t.Bytes
		}
		if t.Bytes < 0 {
			p.Bytes = -1
		}
	}
	rate, basis := found.BytesPerSecond, "the rate of a short test fetch"
	if limit > 0 && (rate == 0 || limit < rate) {
		rate, basis = limit, "the bandwidth limit"
	}
	if p.Bytes >= 0 && rate > 0 {
		p.ExpectedSeconds, p.basis = (p.Bytes+rate-1)/rate, fmt.Sprintf("%s/s, %s", output.Bytes(rate), basis)
	}
	return p
}

func size(bytes int64, estimated bool) string {
	switch {
	case bytes < 0:
		return "unknown"
	case estimated:
		return "about " + output.Bytes(bytes)
	}
	return output.Bytes(bytes)
}

func (p *preflight) topicRows() [][]string {
	rows := [][]string{{"TOPIC", "PARTITIONS", "RECORDS", "SIZE"}}
	for _, t := range p.Topics {
		rows = append(rows, []string{t.Name, strconv.Itoa(t.Partitions), output.NumberOrDash(t.Records), size(t.Bytes, t.Estimated)})
	}
	return rowsOrNone(rows)
}

func (p *preflight) notCopiedRows() [][]string {
	rows := [][]string{{"NOT COPIED"}}
	for _, text := range p.NotCopied {
		rows = append(rows, []string{text})
	}
	return rowsOrNone(rows)
}

func (p *preflight) summaryRows(replicationFactor int16) [][]string {
	replicas := "this cluster's default.replication.factor, whatever the source has; --replicas sets another"
	if replicationFactor > 0 {
		replicas = output.Decimal(int64(replicationFactor))
	}
	duration := "unknown, because the size is unknown"
	if p.ExpectedSeconds >= 0 {
		duration = fmt.Sprintf("about %v at %s", time.Duration(p.ExpectedSeconds)*time.Second, p.basis)
	} else if p.Bytes >= 0 {
		duration = "unknown, because the test fetch returned too little data to measure a rate"
	}
	return [][]string{
		{"Source cluster:", output.OrDash(p.SourceClusterID)},
		{"Selected:", fmt.Sprintf("%s, %s, %s", output.Count(len(p.Topics), "topic"), output.PartitionCount(p.partitions), output.Count(p.Groups, "group"))},
		{"Replication factor:", replicas},
		{"Size of one replica:", size(p.Bytes, p.Estimated)},
		{"Initial copy:", duration},
	}
}

func findingRows(findings []mirror.Finding) [][]string {
	rows := [][]string{{"FINDING", "TOPIC", "DETAILS"}}
	for _, f := range findings {
		rows = append(rows, []string{string(f.Kind), output.OrDash(f.Topic), f.Message})
	}
	return rowsOrNone(rows)
}
