package historyid

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/owntag"
)

func TestCopyAdmitsOnlyHistoriesThatContinueIt(t *testing.T) {
	founded := History{ID: kafka.UUID{1}, Since: 10}
	empty := History{ID: kafka.UUID{2}, Since: 10}
	upgraded := History{ID: kafka.UUID{3}, Since: 5000}
	recovered := founded.Successor(kafka.UUID{4}, 1<<20, nil)
	for name, tc := range map[string]struct {
		own    Copy
		theirs History
		want   bool
	}{
		"new broker":                        {Copy{}, recovered, true},
		"fetched only the first batch":      {Copy{End: 3}, founded, true},
		"same history":                      {Copy{founded, 100}, founded, true},
		"empty controllers":                 {Copy{founded, 100}, empty, false},
		"empty controllers, copy before ID": {Copy{End: 100}, empty, false},
		"stopped during the upgrade":        {Copy{End: 5000}, upgraded, true},
		"longer than the upgraded log":      {Copy{End: 5001}, upgraded, false},
		"return from Apache Kafka":          {Copy{founded, 100}, upgraded, true},
		"recovery":                          {Copy{founded, 100}, recovered, true},
		"two recoveries":                    {Copy{founded, 100}, recovered.Successor(kafka.UUID{5}, 2<<20, nil), true},
		"recovery of a copy without an ID":  {Copy{End: 100}, History{}.Successor(kafka.UUID{5}, 1<<20, nil), true},
		"recovery of another history":       {Copy{empty, 100}, upgraded.Successor(kafka.UUID{5}, 1<<20, nil), false},
		"controllers before the recovery":   {Copy{recovered, 1 << 20}, founded, false},
		"same backup, broker reported":      {Copy{recovered, 1 << 20}, founded.Successor(kafka.UUID{5}, 2<<20, []History{recovered}), true},
		"same backup, broker unknown":       {Copy{recovered, 1 << 20}, founded.Successor(kafka.UUID{5}, 2<<20, nil), false},
	} {
		im, err := tc.theirs.AddTo(image.Empty())
		if err != nil {
			t.Fatal(err)
		}
		resp := kmsg.NewPtrFetchResponse()
		Announce(resp, im)
		if err := tc.own.Check(resp); (err == nil) != tc.want {
			t.Errorf("%s: got %v, want admitted: %t", name, err, tc.want)
		}
	}
}

func TestCheckPassesWithoutAHistoryAndFailsWithAnInvalidOne(t *testing.T) {
	own, resp := Copy{History{ID: kafka.UUID{1}}, 100}, kmsg.NewPtrFetchResponse()
	Announce(resp, image.Empty())
	if err := own.Check(resp); err != nil {
		t.Errorf("without a history: %v", err)
	}
	for _, text := range []string{"", "{}", `{"id":7}`, strings.Repeat("[", 2*maxBytes)} {
		resp.UnknownTags.Set(owntag.History, []byte(text))
		if err := own.Check(resp); err == nil || !strings.Contains(err.Error(), "invalid") {
			t.Errorf("%.20q: got %v", text, err)
		}
	}
}

func TestSuccessorDropsOnlyTheMostDistantAncestors(t *testing.T) {
	h, late := History{ID: kafka.UUID{1}}, History{ID: kafka.UUID{0, 1}}
	for i := range byte(2 * MaxAncestors) {
		h = h.Successor(kafka.UUID{2, i}, 0, nil)
	}
	next := h.Successor(kafka.UUID{3}, 0, []History{{}, h, late})
	if len(next.Ancestors) != MaxAncestors || !slices.Equal(next.Ancestors[:3], []kafka.UUID{h.ID, late.ID, h.Ancestors[0]}) {
		t.Errorf("got the ancestors %v", next.Ancestors)
	}
	if im, err := next.AddTo(image.Empty()); err != nil || !reflect.DeepEqual(Of(im), next) {
		t.Errorf("the longest entry cannot be read again: %v", err)
	}
}

func TestReplayAgreesWithTheImage(t *testing.T) {
	var h History
	d := image.NewDelta(image.Empty())
	for i, m := range []record.Message{
		History{ID: kafka.UUID{1}, Since: 7}.Record(),
		statetable.ConfigRecord(image.Resource{Type: image.ResourceBroker, Name: Resource().Name}, key, "other resource"),
		statetable.ConfigRecord(Resource(), "later", "other key"),
		{Record: &record.NoOpRecord{}},
		statetable.ConfigRecord(Resource(), key, "invalid"),
		History{ID: kafka.UUID{2}}.Record(),
		table.Delete(key),
	} {
		value, err := m.Append(nil)
		if err != nil || h.Replay(value) != nil || d.Replay(m.Record) != nil {
			t.Fatalf("record %d cannot be replayed", i)
		}
		im := d.Apply(image.Position{Offset: kafka.Offset(i)})
		if !reflect.DeepEqual(h, Of(im)) || h.ID.IsZero() != (i == 4 || i == 6) {
			t.Errorf("after record %d: got %+v, and the image has %+v", i, h, Of(im))
		}
		d = image.NewDelta(im)
	}
}
