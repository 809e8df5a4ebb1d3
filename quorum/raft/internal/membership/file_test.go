package membership

import (
	"testing"
)

func TestMembershipIsAtOrBefore(t *testing.T) {
	a, b, c, d := Replica{NodeID: 1}, Replica{NodeID: 2}, Replica{NodeID: 3}, Replica{NodeID: 3, Instance: 1}
	for _, test := range []struct {
		name    string
		file    File
		members []Replica
		change  uint64
		want    bool
	}{
		{"the first entry of a new log", File{Change: 3}, []Replica{a}, 1, false},
		{"the second entry of a new log", File{Change: 3}, []Replica{a, b}, 2, false},
		{"the last bootstrap entry", File{Change: 3}, []Replica{a, b, c}, 3, true},
		{"a removal", File{Change: 3}, []Replica{a, b}, 70, true},
		{"replay of a replaced membership", File{Change: 71}, []Replica{a, b, c}, 3, false},
		{"replay of an old removal", File{Change: 71}, []Replica{a, b}, 70, false},
		{"replay of the current membership", File{Change: 71}, []Replica{a, b, d}, 71, true},
		{"a joining replica before its addition", File{Join: true, Self: memberJSON(d)}, []Replica{a, b, c}, 3, false},
		{"a joining replica at its addition", File{Join: true, Self: memberJSON(d)}, []Replica{a, b, d}, 71, true},
		{"a joined replica after its removal", File{Join: true, Self: memberJSON(d), Change: 71}, []Replica{a, b}, 80, true},
		{"a file without the index, first entry", File{Members: make([]memberJSON, 3)}, []Replica{a}, 1, false},
		{"a file without the index, third entry", File{Members: make([]memberJSON, 3)}, []Replica{a, b, c}, 3, true},
	} {
		if got := test.file.IsAtOrBefore(test.members, test.change); got != test.want {
			t.Errorf("%s: %t", test.name, got)
		}
	}
}
