package convert

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/zkmode"
	"kvorum/migration/znode"
)

// names holds names of resources, users and clients. The value is true if the name is not a valid znode name without escaping. User and client names
// are escaped first.
var names = map[string]bool{
	"orders": false, "a b": false, "a*b": false, "*": false, "100%": false, "a+b": false, "a%2Fb": false, "...": false, "clients": false,
	"<default>": false, "größe": false, "名前": false, "CN=a,O=b": false,
	"team/app": true, "/": true, "a//b": true, "/a": true, "a/": true, ".": true, "..": true, "a\nb": true, "\x00": true, "\u0085": true,
	"\ue000": true, "😀": true, "\ufffd": true,
}

// imageOfNames returns an image with ACLs and quotas for every name.
func imageOfNames(t *testing.T) *image.Image {
	t.Helper()
	d := image.NewDelta(image.Empty())
	replay := func(r record.Record) {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	id := byte(0)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		for _, kind := range znode.ResourceTypes {
			for _, pattern := range znode.PatternTypes {
				id++
				replay(&record.AccessControlEntryRecord{ID: kafka.UUID{id, byte(kind), byte(pattern), name[0], name[len(name)-1], byte(len(name))},
					ResourceType: int8(kind), ResourceName: name, PatternType: int8(pattern),
					Principal: "User:" + name, Host: "*", Operation: 3, PermissionType: 2})
			}
		}
		user, client := record.QuotaEntity{EntityType: "user", EntityName: &name}, record.QuotaEntity{EntityType: "client-id", EntityName: &name}
		for _, entity := range [][]record.QuotaEntity{{user}, {client}, {client, user}} {
			replay(&record.ClientQuotaRecord{Entity: entity, Key: "producer_byte_rate", Value: 7})
		}
	}
	return d.Apply(image.Position{Offset: 9, Epoch: 1})
}

// TestNamesRoundTripOrAreReported checks that each valid name survives a round trip through ZooKeeper, and that each invalid name produces a problem
// and no znode.
func TestNamesRoundTripOrAreReported(t *testing.T) {
	im := imageOfNames(t)
	wanted := All(im, WriteOptions{})
	tree := znode.NewTree()
	for _, w := range Writes(tree, wanted.Nodes) {
		for _, part := range strings.Split(w.Path, "/")[1:] {
			if err := zkmode.CheckName(part); err != nil {
				t.Errorf("write to invalid path %q: %v", w.Path, err)
			}
		}
		if !tree.Apply(w) {
			t.Errorf("%v %q was rejected", w.Op, w.Path)
		}
	}
	if left := Writes(tree, append(wanted.Nodes, Extra(tree, im, wanted.Nodes)...)); len(left) > 0 {
		t.Errorf("unexpected writes on the second pass: %+v", left)
	}
	s := znode.Decode(tree)
	if len(s.Problems) > 0 {
		t.Errorf("cannot decode the written tree: %v", s.Problems)
	}
	rules, users := map[string]int{}, map[string]int{}
	for _, a := range s.ACLs {
		if len(a.Entries) != 1 || a.Entries[0].Principal != "User:"+a.Name {
			t.Errorf("%q has unexpected ACLs %+v", a.Name, a.Entries)
		}
		rules[a.Name]++
	}
	for _, nodes := range [][]znode.ConfigNode{s.Users, s.Clients, s.UserClients} {
		for _, n := range nodes {
			users[n.Name]++
		}
	}
	dots, lost := 0, 0
	for name, rejected := range names {
		want, dot := 2*len(znode.ResourceTypes), name == "." || name == ".."
		if rejected {
			lost += want
			want = 0
		}
		if rules[name] != want {
			t.Errorf("%q has ACLs in %d znodes, want %d", name, rules[name], want)
		}
		if dot {
			dots += 3
		} else if users[name] != 3 {
			t.Errorf("%q has quotas in %d znodes, want 3", name, users[name])
		}
	}
	if len(wanted.Problems) != lost+dots || len(Unstorable(im)) != lost+dots {
		t.Errorf("got %d problems, want %d for ACLs and %d for quotas: %v", len(wanted.Problems), lost, dots, wanted.Problems)
	}
}

// TestNestedACLZNodesAreDeleted checks that the znodes left by a resource name with a slash are deleted, children first.
func TestNestedACLZNodesAreDeleted(t *testing.T) {
	tree := znode.NewTree()
	for _, path := range []string{"/kafka-acl", "/kafka-acl/Topic", "/kafka-acl/Topic/team", "/kafka-acl/Topic/team/app"} {
		tree.Add(path, znode.Node{})
	}
	if problems := znode.Decode(tree).Problems; len(problems) != 1 || problems[0].Severity != znode.Orphan {
		t.Errorf("problems: %v", problems)
	}
	writes := Writes(tree, Extra(tree, image.Empty(), nil))
	for _, w := range writes {
		if !tree.Apply(w) {
			t.Errorf("%v %s was rejected", w.Op, w.Path)
		}
	}
	if left := tree.Children("/kafka-acl/Topic"); len(writes) != 2 || len(left) > 0 {
		t.Errorf("%d writes left %v", len(writes), left)
	}
}
