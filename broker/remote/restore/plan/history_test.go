package plan

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
)

func TestRestoredClusterDoesNotInheritTheHistoryID(t *testing.T) {
	s := survey(t)
	s.Metadata.Records = slices.Concat(s.Metadata.Records, encode(t, historyid.History{ID: kafka.UUID{1}}.Record().Record))
	p, err := Build(s, Target{Cluster{ID: "new", Prefix: "new/"}, []kafka.BrokerID{4}})
	check(t, err)
	im, err := p.Image(s.Metadata, nil, nil)
	check(t, err)
	if h := historyid.Of(im); !h.ID.IsZero() {
		t.Errorf("got the source's history %+v", h)
	}
}
