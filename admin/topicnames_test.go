package admin_test

import (
	"slices"
	"testing"

	"kvorum/admin/failure"
	"kvorum/admin/topics"
)

// TestTopicNames checks that patterns match whole names, and match internal topics only on request.
func TestTopicNames(t *testing.T) {
	all := []topics.Topic{{Name: "__consumer_offsets", Internal: true}, {Name: "a.b"}, {Name: "axb"}, {Name: "orders"}, {Name: "orders-1"}}
	for _, c := range []struct {
		words           []string
		regex, internal bool
		want, failed    []string
	}{
		{words: []string{"orders"}, want: []string{"orders"}},
		{words: []string{"order"}, failed: []string{"order"}},
		{words: []string{"orders*"}, want: []string{"orders", "orders-1"}},
		{words: []string{"orders?"}, failed: []string{"orders?"}},
		{words: []string{"a.?"}, want: []string{"a.b"}}, // a dot is literal
		{words: []string{"a.b"}, regex: true, want: []string{"a.b", "axb"}},
		{words: []string{"rder"}, regex: true, failed: []string{"rder"}},
		{words: []string{"orders|a"}, regex: true, want: []string{"orders"}},
		{words: []string{"*"}, want: []string{"a.b", "axb", "orders", "orders-1"}},
		{words: []string{"*_offsets"}, failed: []string{"*_offsets"}},
		{words: []string{"*_offsets"}, internal: true, want: []string{"__consumer_offsets"}},
		{words: []string{"__consumer_offsets", "x*", "y"}, want: []string{"__consumer_offsets"}, failed: []string{"x*", "y"}},
	} {
		names, err := topics.ParseNames(c.words, c.regex)
		if err != nil {
			t.Fatal(err)
		}
		found, err := names.Select(all, c.internal)
		var got, failed []string
		for _, topic := range found {
			got = append(got, topic.Name)
		}
		if missing, ok := err.(failure.Failures); ok {
			for word := range missing {
				failed = append(failed, word)
			}
			slices.Sort(failed)
		}
		if !slices.Equal(got, c.want) || !slices.Equal(failed, c.failed) {
			t.Errorf("%q: got matches %q and failures %q, want %q and %q", c.words, got, failed, c.want, c.failed)
		}
	}
	if _, err := topics.ParseNames([]string{"a["}, true); err == nil {
		t.Error("a[ was accepted as a regular expression")
	}
}
