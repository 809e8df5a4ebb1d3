package plan

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/broker/remote/backup/format"
	"kvorum/internal/kafka"
)

// maxNamed limits the number of names in one warning.
const maxNamed = 10

// Summary is the part of a plan that is shown to the operator. Times are in Unix milliseconds.
type Summary struct {
	Source         Cluster            `json:"source"`
	Target         Target             `json:"target"`
	MetadataAtMs   int64              `json:"metadata_changed_ms"`
	LastBackupMs   int64              `json:"last_backup_ms"`
	Topics         []TopicSummary     `json:"topics"`
	MissingSecrets format.SecretNames `json:"missing_secrets"`
	// UnknownOffsets is the number of offsets that are lost with partitions that were created after the metadata backup.
	UnknownOffsets int64 `json:"unknown_offsets,omitempty"`
	// CatalogBytes is an upper estimate of the memory that each new broker needs for the catalog of remote segments.
	CatalogBytes int64 `json:"catalog_bytes,omitempty"`
	// Warnings describes what the restore loses.
	Warnings []string `json:"warnings"`
}

// TopicSummary is the recovery point of a topic.
type TopicSummary struct {
	Name   string        `json:"name"`
	ID     kafka.TopicID `json:"id"`
	Origin Origin        `json:"restored_from"`
	// TimeMs is the earliest time of any partition, and LostOffsets and AbortedRecords are the sums over the partitions.
	TimeMs         int64 `json:"time_ms"`
	LostOffsets    int64 `json:"lost_offsets"`
	AbortedRecords int64 `json:"aborted_records,omitempty"`
	// Partitions is indexed by partition ID.
	Partitions []RecoveryPoint `json:"partitions"`
}

// Summary returns the recovery points and the losses of the plan.
func (p *Plan) Summary() Summary {
	s := Summary{Source: p.Source, Target: p.Target, MetadataAtMs: p.MetadataAtMs, LastBackupMs: p.LastBackupMs, MissingSecrets: p.Missing}
	s.Topics, s.UnknownOffsets = make([]TopicSummary, 0, len(p.Topics)), p.UnknownOffsets
	s.CatalogBytes = p.CatalogBytes()
	var empty, unsaved, holes, open []string
	var earlierRelease bool
	for _, t := range p.Topics {
		sum := TopicSummary{Name: t.Name, ID: t.ID, Origin: t.Origin, TimeMs: t.Partitions[0].TimeMs}
		for id, part := range t.Partitions {
			sum.TimeMs, sum.LostOffsets = min(sum.TimeMs, part.TimeMs), sum.LostOffsets+part.LostOffsets
			sum.Partitions, sum.AbortedRecords = append(sum.Partitions, part.RecoveryPoint), sum.AbortedRecords+part.AbortedRecords
			earlierRelease = earlierRelease || len(part.Segments) > 0
			for _, h := range part.Holes {
				holes = append(holes, fmt.Sprintf("%s-%d (offsets %d to %d)", t.Name, id, h.Start, h.End-1))
			}
			if t.Origin == FromBackup && part.Generation == nil && part.TimeMs < 0 {
				unsaved = append(unsaved, fmt.Sprintf("%s-%d", t.Name, id))
			}
			if part.OpenTransactions {
				open = append(open, fmt.Sprintf("%s-%d (%d records)", t.Name, id, part.AbortedRecords))
			}
		}
		if t.Origin == FromNothing && t.Name != kafka.TransactionsTopic {
			empty = append(empty, t.Name)
		}
		s.Topics = append(s.Topics, sum)
	}
	s.Warnings = []string{"Records, offset commits and metadata changes after the recovery points are lost, and new records reuse the lost offsets."}
	s.warn("These topics were neither tiered nor compacted, and are restored empty", empty)
	s.warn("These compacted partitions have no backup, and are restored empty", unsaved)
	s.warn("The bucket has segments of these topics that belong to no partition in the metadata backup. They were deleted, or created after the backup, "+
		"and are not restored", p.UnknownTopics)
	if p.UnknownOffsets > 0 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("Partitions that were created after the metadata backup are not restored, and had %d offsets.", p.UnknownOffsets))
	}
	s.warn("These ranges are missing from the bucket. A consumer stops at each one until you reset its offset or delete the records up to there", holes)
	s.warn("Transactions that are open at the recovery point are aborted in these partitions, even if the source committed them later", open)
	if slices.ContainsFunc(p.Topics, func(t Topic) bool { return t.Name == kafka.TransactionsTopic }) {
		s.Warnings = append(s.Warnings, "Each partition has its own recovery point, so a transaction may be restored in only some of its partitions.")
	}
	s.warn("These mirrors are restored paused, and their topics stay read-only until you promote or fail over the mirrors", p.PausedMirrors)
	s.Warnings = append(s.Warnings, "Retention and compaction of the restored topics are suspended, because their configs may be outdated. Review them with "+
		"`kvorum topic retention-hold list`, and then release them.")
	if earlierRelease {
		s.Warnings = append(s.Warnings, "Release 0.9.0 began this restore. If it has restored a controller, it must restore all controllers, and retention and "+
			"compaction are not suspended.")
	}
	s.warnOfSecrets(p)
	s.warn("These objects are corrupt or incomplete, and were skipped", p.Skipped)
	return s
}

func (s *Summary) warnOfSecrets(p *Plan) {
	reason := "The source had no key to encrypt secrets with"
	if p.Decryptable {
		reason = "The private key for the secrets was not provided"
	}
	s.warn(reason+", so these SCRAM users are not restored", p.Missing.Users)
	s.warn(reason+", so these sensitive configs are not restored", p.Missing.Configs)
	if p.Missing.Tokens > 0 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s, so the delegation tokens (%d) are not restored.", reason, p.Missing.Tokens))
	}
}

// warn adds a warning about a list of items, unless the list is empty.
func (s *Summary) warn(text string, items []string) {
	if len(items) == 0 {
		return
	}
	list := strings.Join(items[:min(len(items), maxNamed)], ", ")
	if len(items) > maxNamed {
		list += fmt.Sprintf(" and %d more", len(items)-maxNamed)
	}
	s.Warnings = append(s.Warnings, text+": "+list+".")
}
