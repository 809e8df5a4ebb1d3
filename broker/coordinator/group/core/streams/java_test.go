package streams

import (
	"slices"
	"testing"
)

// Aa and BB have the same hash code. The order of a and b in a table with two buckets is the reverse of their order with four.
func TestJavaIterationOrder(t *testing.T) {
	for _, c := range []struct {
		what string
		got  []string
		want []string
	}{
		{"put appends to a bucket", javaOrder([]string{"Aa", "BB"}, defaultBuckets), []string{"Aa", "BB"}},
		{"computeIfAbsent prepends to a bucket", javaOrderComputed([]string{"Aa", "BB", "Aa"}, defaultBuckets), []string{"BB", "Aa"}},
		{"put resizes immediately", javaOrder([]string{"a", "b"}, 2), []string{"a", "b"}},
		{"computeIfAbsent defers resizing to the next call", javaOrderComputed([]string{"a", "b"}, 2), []string{"b", "a"}},
		{"computeIfAbsent resizes even for an existing key", javaOrderComputed([]string{"a", "b", "b"}, 2), []string{"a", "b"}},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", c.what, c.got, c.want)
		}
	}
}
