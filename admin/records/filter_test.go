package records

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRecordFilter(t *testing.T) {
	order := &kgo.Record{
		Key: []byte("customer-7"), Value: []byte(` {"customer": {"id": 7, "name": "Zoë"}, "items": [{"sku": "a=b"}], "paid": null, "n": 1.50}`),
		Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("shop")}, {Key: "source", Value: []byte("app")}, {Key: "a.b", Value: nil}},
	}
	deleted := &kgo.Record{Key: []byte("customer-7")}
	for _, c := range []struct {
		terms          string // separated by |
		order, deleted bool
	}{
		{"", true, true},
		{"key=customer-7", true, true},
		{"key=customer", false, false},
		{"key!=customer", true, true},
		{"key*=omer", true, true},
		{"key~^customer-[0-9]$", true, true},
		{"key!~7$", false, false},
		{"value=null", false, true},
		{"value!=null", true, false},
		{"header.source=app", true, false},
		{"header.source!=app", false, true},
		{"header.a.b=null", true, false},
		{"header.source~", true, false},
		{"value.customer.id=7", true, false},
		{"value.customer.name=Zoë", true, false},
		{"value.items.0.sku=a=b", true, false},
		{"value.items.1.sku~", false, false},
		{"value.items.x~", false, false},
		{"value.paid=null", true, false},
		{"value.n=1.50", true, false},
		{"value.customer.id.deeper~", false, false},
		{"key.customer~", false, false},
		{"key*=7|value.customer.id!=8", true, true},
		{"key*=7|value.customer.id=8", false, false},
	} {
		filter, err := ParseFilter(strings.FieldsFunc(c.terms, func(r rune) bool { return r == '|' }))
		if err != nil {
			t.Errorf("%s: %v", c.terms, err)
			continue
		}
		if a, b := filter.Matches(order), filter.Matches(deleted); a != c.order || b != c.deleted {
			t.Errorf("%s: got %v and %v, want %v and %v", c.terms, a, b, c.order, c.deleted)
		}
	}
	for _, text := range []string{"", "key", "key~(", "header=x", "header.=x", "value.=x", "offset=1", "=x", "key*~x"} {
		if _, err := ParseFilter([]string{text}); err == nil {
			t.Errorf("invalid filter %q was accepted", text)
		}
	}
}

// FuzzRecordFilter checks that a term is either rejected or evaluates without a panic, and that it never agrees with its negation.
func FuzzRecordFilter(f *testing.F) {
	f.Add("value.a.0=x", []byte(`{"a":["x"]}`))
	f.Add("key~^.", []byte(nil))
	f.Add("value.a~", []byte(`{"a":"\ud800"}`))
	f.Fuzz(func(t *testing.T, text string, value []byte) {
		r := &kgo.Record{Key: value, Value: value, Headers: []kgo.RecordHeader{{Key: "a", Value: value}}}
		is, err := ParseFilter([]string{text})
		if err != nil {
			return
		}
		opposite := Filter{is[0]}
		opposite[0].not = !is[0].not
		if is.Matches(r) == opposite.Matches(r) {
			t.Errorf("%q and its negation agree on %q", text, value)
		}
	})
}

// TestPathFilterMatchesDecodedText covers values that are not a substring of the record.
func TestPathFilterMatchesDecodedText(t *testing.T) {
	for term, value := range map[string]string{
		"value.a=é": `{"a":"\u00e9"}`, "value.a*=x/y": `{"a":"x\/y"}`, "value.a=\uFFFD": "{\"a\":\"\xff\"}", "value.a!=b": `{"a":"c"}`,
	} {
		filter, err := ParseFilter([]string{term})
		if err != nil || !filter.Matches(&kgo.Record{Value: []byte(value)}) {
			t.Errorf("%s does not match %s: %v", term, value, err)
		}
	}
}
