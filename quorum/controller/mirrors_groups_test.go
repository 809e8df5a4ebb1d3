package controller

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

func TestMirroredGroupHasOneOwnerUntilItsEntryIsRemoved(t *testing.T) {
	m := newMirrored(t)
	m.accepts(m.change(mirrorCreation("n")))
	report := func(name string, owned bool, want string) {
		t.Helper()
		m.report(mirror.Report{Mirror: name, Groups: []mirror.GroupEntry{{Name: "team/app", Owned: owned}}})
		stored, _ := mirrorstate.Groups.Read(m.im, statetable.Contents[string, mirror.GroupEntry]{})
		var owners string
		for _, e := range stored.Entries {
			if strings.Contains(e.Key, "/") {
				t.Errorf("key %s would be treated as a secret", e.Key)
			}
			if e.Value.Owned {
				owners += e.Key[:1]
			}
		}
		if owners != want {
			t.Errorf("got owners %q, want %q", owners, want)
		}
	}
	report("m", true, "m")
	report("m", false, "m")
	report("n", true, "m")
	m.report(mirror.Report{Mirror: "m", ForgetGroups: []string{"team/app"}})
	report("n", true, "n")
	m.accepts(m.change(mirror.Change{Action: mirror.Delete, Mirror: "n"}))
	m.wantStored("mirrors")
}

func TestMirroredGroupsAreLimited(t *testing.T) {
	m := newMirrored(t)
	entries, prefix := make([]record.Message, mirror.MaxGroupEntries-1), mirrorstate.GroupPrefix("m", m.definition())
	for i := range entries {
		entries[i] = mirrorstate.Groups.Put(fmt.Sprint(prefix, i), mirror.GroupEntry{})
	}
	m.fold(entries...)
	if m.report(mirror.Report{Mirror: "m", Groups: []mirror.GroupEntry{{Name: "last"}, {Name: "extra"}}}); len(m.last.Records) != 1 {
		t.Errorf("got %d records, want 1", len(m.last.Records))
	}
}
