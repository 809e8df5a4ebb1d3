package fair

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

var owners = []Owner{{user: "a"}, {user: "b"}, {user: "c"}, {user: "d"}, {user: "e"}}

func TestOnlyUnauthenticatedClientsCompeteByAddress(t *testing.T) {
	for user, same := range map[string]bool{"alice": true, "ANONYMOUS": false, "": false} {
		if got := OwnerOf(user, netip.MustParseAddr("192.0.2.1")) == OwnerOf(user, netip.MustParseAddr("192.0.2.2")); got != same {
			t.Errorf("user %q has the same owner at two addresses: %v", user, got)
		}
	}
}

func TestAdmitGuaranteesAnEqualShare(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const limit = 50
		var l Ledger[int]
		sizes, held, used := map[int]int{}, map[Owner]int{}, 0
		ownerOf := func(key int) Owner { return owners[key%len(owners)] }
		add := func(key, size int) {
			sizes[key], held[ownerOf(key)], used = sizes[key]+size, held[ownerOf(key)]+size, used+size
		}
		for range 100 {
			key, size := rapid.IntRange(0, 30).Draw(t, "key"), rapid.IntRange(0, limit+1).Draw(t, "size")
			owner, before := ownerOf(key), used
			wanted := held[owner] + size
			if l.Admit(key, owner, size, limit, func(victim int) {
				if held[ownerOf(victim)] <= wanted || used+size <= limit {
					t.Fatalf("%v lost an entry so that %v can hold %d: %v", ownerOf(victim), owner, wanted, held)
				}
				add(victim, -sizes[victim])
			}) {
				add(key, size)
			} else if used != before || used+size <= limit || wanted <= limit/len(owners) {
				t.Fatalf("%v cannot add %d after %d were evicted: %v", owner, size, before-used, held)
			}
			if l.Used() != used || l.Held(owner) != held[owner] || used > limit {
				t.Fatalf("the ledger has %d in total and %d for %v, want %v", l.Used(), l.Held(owner), owner, held)
			}
		}
		for key := range sizes {
			l.Release(key)
		}
		if l.used != 0 || len(l.entries)+len(l.accounts)+len(l.largest) > 0 {
			t.Fatalf("the ledger is not empty: %+v", l)
		}
	})
}

func TestEvictionOrder(t *testing.T) {
	var table, cache Ledger[int]
	var fromTable, fromCache []int
	for key, owner := range []int{0, 0, 0, 0, 0, 1, 1, 1, 0} {
		table.Admit(key, owners[owner], 1, 5, func(k int) { fromTable = append(fromTable, k) })
		cache.Cache(key, owners[owner], 1, 5, key == 2, func(k int) { fromCache = append(fromCache, k) })
	}
	if !slices.Equal(fromTable, []int{4, 3}) || !slices.Equal(fromCache, []int{2, 0, 1, 3}) {
		t.Errorf("Admit evicted %v, and Cache evicted %v", fromTable, fromCache)
	}
}

func TestOvercommitIsBounded(t *testing.T) {
	var l Ledger[int]
	var got []int
	for key, owner := range owners {
		for range 100 {
			l.Overcommit(key, owner, 1, 60)
		}
		got = append(got, l.Held(owner))
	}
	if want := []int{60, 12, 10, 8, 6}; !slices.Equal(got, want) {
		t.Errorf("the owners hold %v, want %v", got, want)
	}
	for _, u := range []Usage{{Total: MaxOvercommit * 60, Others: 1}, {Total: 60, Held: 2, Others: 29}} {
		if u.Allows(1, 60) {
			t.Errorf("%+v allows another entry", u)
		}
	}
}
