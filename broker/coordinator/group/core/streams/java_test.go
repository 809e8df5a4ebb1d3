package streams

import (
	"slices"
	"strings"
	"testing"

	"kvorum/broker/coordinator/group/core/assignor"
)

// Aa and BB have the same hash code. The order of a and b in a table with two buckets is the reverse of their order with four. a and q share
// a bucket in a table with 16 buckets, but not with 32.
func TestJavaIterationOrder(t *testing.T) {
	for _, c := range []struct {
		what string
		got  []string
		want []string
	}{
		{"put appends to a bucket", assignor.Names([]string{"Aa", "BB"}), []string{"Aa", "BB"}},
		{"computeIfAbsent prepends to a bucket", assignor.ComputedNames([]string{"Aa", "BB", "Aa"}, 16), []string{"BB", "Aa"}},
		{"put fills three quarters of the buckets", assignor.Names(strings.Split("abcdefghijkq", "")), strings.Split("aqbcdefghijk", "")},
		{"put resizes immediately", assignor.Names(strings.Split("abcdefghijklq", "")), strings.Split("abcdefghijklq", "")},
		{"computeIfAbsent defers resizing to the next call", assignor.ComputedNames([]string{"a", "b"}, 2), []string{"b", "a"}},
		{"computeIfAbsent resizes even for an existing key", assignor.ComputedNames([]string{"a", "b", "b"}, 2), []string{"a", "b"}},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", c.what, c.got, c.want)
		}
	}
}
