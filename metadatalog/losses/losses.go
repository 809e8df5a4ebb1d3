// Package losses stores the known losses of committed records and audit events in the metadata log, until an operator clears them. Losses with one
// partition or node and one cause are merged, which bounds the table (docs/internals/design/0034-manifests-losses-and-histories.md).
//
//kvorum:pure
package losses

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// Table holds the losses.
var Table = statetable.New[loss.Key, loss.Loss]("losses", loss.Key.String, loss.ParseKey)

// All returns the losses in the order of their keys' text. An entry that cannot be decoded is a loss about which only its key is known.
func All(im *image.Image) []loss.Loss { return slices.Collect(after(im, "")) }

// OfElections returns the losses at which a new leader has reused offsets or may reuse them, in the order of their leader epochs.
func OfElections(im *image.Image) []loss.Loss {
	all := slices.DeleteFunc(All(im), func(l loss.Loss) bool {
		return !slices.Contains([]loss.Cause{loss.LostTail, loss.IncompleteLog, loss.UncleanElection}, l.Cause.AfterElection())
	})
	slices.SortStableFunc(all, func(a, b loss.Loss) int { return cmp.Compare(a.LeaderEpoch, b.LeaderEpoch) })
	return all
}

// Page returns the page that a query selects. It decodes no other entries, except the one that follows the page.
func Page(im *image.Image, q loss.Query) loss.Page { return loss.PageOf(after(im, q.After), q) }

// after yields the losses whose keys' text is greater than start.
func after(im *image.Image, start string) iter.Seq[loss.Loss] {
	return func(yield func(loss.Loss) bool) {
		c := im.Config(Table.Resource())
		if c == nil {
			return
		}
		for _, name := range c.Keys() {
			if name <= start {
				continue
			}
			if key, err := loss.ParseKey(name); err == nil {
				if l, _ := Get(im, key); !yield(l) {
					return
				}
			}
		}
	}
}

// Get returns the entry with a key, and whether it exists.
func Get(im *image.Image, key loss.Key) (loss.Loss, bool) {
	if im.Config(Table.Resource()) == nil { // Every election calls Get, and the table is usually empty.
		return loss.Loss{}, false
	}
	l, found := Table.Get(im, key)
	if !found || l.Key != key {
		l, found = loss.Loss{Key: key, From: -1, To: -1}, Table.Has(im, key)
	}
	if found && key.Cause.Unaccepted() {
		// A leader that has come and gone has started two epochs.
		part := im.Partition(key.TopicID, key.Partition)
		l.Overtaken = part == nil || part.Leader != kafka.NoLeader || part.LeaderEpoch > l.LeaderEpoch+1
	}
	return l, found
}

// Covers reports whether the table has an entry, accepted or not, that starts at or before a loss and is not from an earlier election.
func Covers(im *image.Image, l loss.Loss) bool {
	return slices.ContainsFunc([]loss.Cause{l.Cause, l.Cause.BeforeElection()}, func(cause loss.Cause) bool {
		entry, found := Get(im, l.As(cause).Key)
		return found && entry.From <= l.From && entry.LeaderEpoch >= l.LeaderEpoch
	})
}

// Record returns the records that merge a loss into the table. There are none if the table already covers it.
func Record(im *image.Image, l loss.Loss) []record.Message {
	if old, found := Get(im, l.Key); found {
		if l = l.Merge(old); l == old {
			return nil
		}
	}
	return []record.Message{Table.Put(l.Key, l)}
}

// CheckChange returns an error unless a request may be applied to the entries that get returns. An entry that no longer exists is no error, so that the
// request can be repeated.
func CheckChange(subject string, c loss.Change, get func(loss.Key) (loss.Loss, bool)) *errcode.Error {
	if subject != loss.ClearSubject && (subject != loss.AcceptSubject || c.Kept) || len(c.Losses) > loss.MaxPerRequest {
		return errcode.New(errcode.InvalidRequest, "An AlterLosses request must accept or clear at most %d losses, as its subject states.", loss.MaxPerRequest)
	}
	for _, reviewed := range c.Losses {
		current, found := get(reviewed.Key)
		if reviewed.Accepted = current.Accepted; found && current != reviewed {
			return errcode.New(errcode.InvalidRequest, "The %s entry of %s has changed since it was listed. List the losses again.", current.Cause, current.Subject())
		}
	}
	return nil
}

// causes has the summary and the impact of each cause.
var causes = map[loss.Cause][2]string{
	loss.LostTail:        {"records at the end of a log are lost", "consumers cannot read those records, and their offsets are used again"},
	loss.IncompleteLog:   {"a partition has continued with an incomplete log", "consumers skip the missing records, and offsets may be used again"},
	loss.UncleanElection: {"an unclean election gave up replicas", "the records that only those replicas had are lost, and their offsets are used again"},
	loss.SkippedRecords:  {"corrupt records were skipped", "consumers cannot read those records"},
	loss.RemoteSegment:   {"a remote segment had a missing or corrupt object", "its records are lost, unless they were uploaded again or restored"},
	loss.AuditEvents:     {"audit events were dropped", "the audit log is incomplete"},
}

// maxNamed limits the losses that the summary of a problem describes.
const maxNamed = 3

// Problems returns one problem for each cause among the losses. A partition that waits for an operator is reported as offline instead.
func Problems(all []loss.Loss) (problems []problem.Problem) {
	byCause, order := map[loss.Cause][]loss.Loss{}, []loss.Cause{}
	for _, l := range all {
		if l.Overtaken {
			l = l.As(l.Cause.AfterElection())
		}
		if !l.Cause.Unaccepted() {
			byCause[l.Cause] = append(byCause[l.Cause], l)
			order = append(order, l.Cause)
		}
	}
	slices.Sort(order)
	for _, cause := range slices.Compact(order) {
		problems = append(problems, problemOf(cause, byCause[cause]))
	}
	return problems
}

// BrokerProblems returns the problems that a broker reports from its own image. There are none if every controller is known to report them when it is
// active, because a broker's image can still have a loss that was just cleared.
func BrokerProblems(im *image.Image) []problem.Problem {
	controllers := slices.Collect(im.Controllers())
	// One release has introduced both the history ID and this table.
	ignoresLosses := func(c *image.Controller) bool { return !image.HasFeature(c.Features, image.FeatureHistory) }
	if len(controllers) > 0 && !slices.ContainsFunc(controllers, ignoresLosses) {
		return nil
	}
	return Problems(All(im))
}

func problemOf(cause loss.Cause, all []loss.Loss) problem.Problem {
	text, known := causes[cause]
	if !known { // A later release has recorded it.
		text = [2]string{fmt.Sprintf("a loss with cause %q is recorded", cause), "data is missing"}
	}
	p := problem.Problem{
		Kind: problem.LossRecorded, Impact: text[1],
		Remedy: "review `kvorum cluster losses list`, restore the data if you can, and then run `kvorum cluster losses clear --all`",
	}
	var named []string
	for i, l := range all {
		if cause != loss.AuditEvents {
			p.Partitions = append(p.Partitions, l.Subject())
		}
		switch offsets := l.Offsets(); {
		case i >= maxNamed:
		case offsets == "":
			named = append(named, l.Subject())
		default:
			named = append(named, l.Subject()+", offsets "+offsets)
		}
	}
	if len(all) > maxNamed {
		named = append(named, fmt.Sprintf("and %d more", len(all)-maxNamed))
	}
	p.Summary = text[0] + " (" + strings.Join(named, "; ") + ")"
	return p
}
