// Package losses stores the known losses of committed records and audit events in the metadata log, until an operator clears them. Losses with one
// partition or node and one cause are merged, which bounds the table (docs/internals/design/0034-manifests-losses-and-histories.md).
//
//kvorum:pure
package losses

import (
	"fmt"
	"slices"
	"strings"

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
func All(im *image.Image) (all []loss.Loss) {
	if c := im.Config(Table.Resource()); c != nil {
		for _, name := range c.Keys() {
			if key, err := loss.ParseKey(name); err == nil {
				l, _ := Get(im, key)
				all = append(all, l)
			}
		}
	}
	return all
}

// Get returns the entry with a key, and whether it exists.
func Get(im *image.Image, key loss.Key) (loss.Loss, bool) {
	if im.Config(Table.Resource()) == nil { // Every election calls Get, and the table is usually empty.
		return loss.Loss{}, false
	}
	if l, ok := Table.Get(im, key); ok && l.Key == key {
		return l, true
	}
	return loss.Loss{Key: key, From: -1, To: -1}, Table.Has(im, key)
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
	loss.UncleanElection: {"an unclean election gave up replicas", "the records that only those replicas had are lost, and their offsets are used again"},
	loss.SkippedRecords:  {"corrupt records were skipped", "consumers cannot read those records"},
	loss.RemoteSegment:   {"a remote segment had a missing or corrupt object", "its records are lost, unless they were uploaded again or restored"},
	loss.AuditEvents:     {"audit events were dropped", "the audit log is incomplete"},
}

// maxNamed limits the losses that the summary of a problem describes.
const maxNamed = 3

// Problems returns one problem for each cause among the losses. A partition with an unaccepted tail is reported as offline instead.
func Problems(all []loss.Loss) (problems []problem.Problem) {
	byCause, order := map[loss.Cause][]loss.Loss{}, []loss.Cause{}
	for _, l := range all {
		if l.Cause != loss.UnacceptedTail {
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

func problemOf(cause loss.Cause, all []loss.Loss) problem.Problem {
	text, known := causes[cause]
	if !known { // A later release has recorded it.
		text = [2]string{fmt.Sprintf("a loss with cause %q is recorded", cause), "data is missing"}
	}
	p := problem.Problem{
		Kind: problem.LossRecorded, Impact: text[1],
		Remedy: "review `kvorum cluster losses list`, restore the data if you can, and then run `kvorum cluster losses clear`",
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
