package metadata

import (
	"fmt"

	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
)

// knownCopy is a copy of the metadata log that the recovery has read, or that a broker or the journal of a log directory has described.
type knownCopy struct {
	historyid.Copy
	name string
}

func (p *RecoveryPlan) knownCopies() (all []knownCopy) {
	for _, c := range p.Copies {
		all = append(all, knownCopy{historyid.Copy{History: *c.history, End: c.EndOffset}, c.Path})
	}
	for _, d := range p.bare {
		all = append(all, knownCopy{d.history, d.path})
	}
	for _, b := range p.Brokers {
		if b.answer != nil {
			all = append(all, knownCopy{historyid.Copy{History: b.answer.History, End: b.answer.End.Offset}, fmt.Sprintf("broker %d", b.ID)})
		}
	}
	return all
}

// unrelatedCopies names the copies whose history has nothing in common with the selected one. Offsets and epochs cannot rank such copies, and the
// recovery would make their brokers replace their metadata. A copy without an ID proves nothing, because Apache Kafka's snapshots lack it.
func (p *RecoveryPlan) unrelatedCopies() (names []string) {
	selected := historyid.Of(p.image)
	for _, c := range p.knownCopies() {
		if !selected.ID.IsZero() && !c.History.ID.IsZero() && !selected.Related(c.History) && !c.Admits(selected) {
			names = append(names, c.name)
		}
	}
	return names
}

// withNewHistory returns im with the history of the new quorum. Its ID is the recovery's, so that a resumed recovery writes the same one.
func (p *RecoveryPlan) withNewHistory(im *image.Image) (*image.Image, error) {
	var others []historyid.History
	for _, c := range p.knownCopies() {
		others = append(others, c.History)
	}
	return historyid.Of(im).Successor(p.Recovery, p.NewOffset, others).AddTo(im)
}
