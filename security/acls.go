package security

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// These are the ResourceType, PatternType, AclOperation and AclPermissionType codes that the rules use.
const (
	resourceToken int8 = 6
	resourceUser  int8 = 7

	patternLiteral  int8 = 3
	patternPrefixed int8 = 4

	permissionDeny  int8 = 2
	permissionAllow int8 = 3

	opAll             int8 = 2
	opRead            int8 = 3
	opWrite           int8 = 4
	opDelete          int8 = 6
	opAlter           int8 = 7
	opDescribe        int8 = 8
	opClusterAction   int8 = 9
	opDescribeConfigs int8 = 10
	opAlterConfigs    int8 = 11
)

// wildcard matches every resource of a type, or every host.
const wildcard = "*"

// ACLs indexes the ACLs of one metadata image, so that an authorization check examines only those that can apply. A value is immutable and can be
// shared by any number of readers. Next derives a new value at a cost proportional to the change. Create the first one with NewACLs.
type ACLs struct {
	count  int
	shards *[shards]map[key][]entry
	// prefixes lists the lengths of the prefixed patterns of each resource type, in ascending order. prefixFilter has a bit for each such pattern, which
	// avoids the map lookup for most lengths.
	prefixes     map[int8][]prefix
	prefixFilter *prefixFilter
}

// shards is the number of maps that hold the entries. A change copies only the maps that it touches.
const shards = 256

// key locates a list of entries. Each ACL is indexed twice. One key is its resource pattern, whose list has the User:* entries first and the rest
// sorted by principal. The other key is its principal and resource type, with ofPrincipal as the pattern type.
type key struct {
	resourceType, patternType int8
	name                      string
}

const ofPrincipal int8 = 0

func keysOf(acl *image.ACL) [2]key {
	return [2]key{{acl.ResourceType, acl.PatternType, acl.ResourceName}, {acl.ResourceType, ofPrincipal, acl.Principal}}
}

// prefix counts the prefixed patterns of one length.
type prefix struct{ length, patterns int }

// entry is an ACL with precomputed fields for matching.
type entry struct {
	*image.ACL
	covers uint32       // bitmask of the operation codes that the ACL applies to
	from   netip.Prefix // address range of the ACL's host; invalid for the wildcard
}

func newEntry(acl *image.ACL) entry {
	e := entry{ACL: acl, covers: 1 << uint(acl.Operation)}
	if acl.Operation == opAll {
		e.covers = ^uint32(0)
	}
	if acl.PermissionType == permissionAllow {
		e.covers |= implied[acl.Operation]
	}
	e.from, _ = kafka.HostRange(acl.Host)
	return e
}

// implied maps an operation to the describe operation that it implies. Only ALLOW ACLs imply operations, so a principal that is denied READ may still
// be allowed DESCRIBE.
var implied = map[int8]uint32{
	opRead: 1 << opDescribe, opWrite: 1 << opDescribe, opDelete: 1 << opDescribe, opAlter: 1 << opDescribe,
	opAlterConfigs: 1 << opDescribeConfigs,
}

// NewACLs indexes the ACLs of an image.
func NewACLs(all iter.Seq[*image.ACL]) ACLs {
	none := ACLs{shards: new([shards]map[key][]entry), prefixes: map[int8][]prefix{}, prefixFilter: new(prefixFilter)}
	for i := range none.shards {
		none.shards[i] = map[key][]entry{}
	}
	return none.Next(func(yield func(image.Change[image.ACL]) bool) {
		for acl := range all {
			if !yield(image.Change[image.ACL]{New: acl}) {
				return
			}
		}
	})
}

// Next returns the index with the given changes applied.
func (a ACLs) Next(changes iter.Seq[image.Change[image.ACL]]) ACLs {
	next := a
	removed, additions := map[kafka.UUID]bool{}, map[key][]entry{} // additions has an element for every affected key
	for c := range changes {
		if c.Old != nil {
			next.count--
			removed[c.Old.ID] = true
			for _, k := range keysOf(c.Old) {
				additions[k] = slices.Clip(additions[k]) // creates the map element, possibly with a nil value
			}
		}
		if c.New != nil {
			next.count++
			for _, k := range keysOf(c.New) {
				additions[k] = append(additions[k], newEntry(c.New))
			}
		}
	}
	if len(additions) > 0 {
		next.apply(removed, additions)
	}
	return next
}

// apply removes and adds entries. It copies every structure that it modifies.
func (a *ACLs) apply(removed map[kafka.UUID]bool, additions map[key][]entry) {
	all, filter, own := *a.shards, *a.prefixFilter, [shards]bool{}
	a.prefixes, a.prefixFilter = maps.Clone(a.prefixes), &filter
	for k, added := range additions {
		var entries []entry
		for _, e := range a.at(k) {
			if !removed[e.ID] {
				entries = append(entries, e)
			}
		}
		entries = append(entries, added...)
		slices.SortStableFunc(entries, compareEntries)
		i := emptyHash.with(k.name).shard()
		if !own[i] {
			all[i], own[i] = maps.Clone(all[i]), true
		}
		a.put(all[i], k, entries)
	}
	a.shards = &all
}

// put sets the entries for k in a shard that the caller has copied.
func (a *ACLs) put(shard map[key][]entry, k key, entries []entry) {
	_, had := shard[k]
	if len(entries) > 0 {
		shard[k] = entries
	} else {
		delete(shard, k)
	}
	if k.patternType != patternPrefixed || had == (len(entries) > 0) {
		return
	}
	a.prefixFilter.set(emptyHash.with(k.name)) // bits of removed patterns stay set, which only costs an extra lookup
	all, length := slices.Clone(a.prefixes[k.resourceType]), len(k.name)
	i, known := slices.BinarySearchFunc(all, length, func(p prefix, length int) int { return p.length - length })
	if !known {
		all = slices.Insert(all, i, prefix{length: length})
	}
	if had {
		all[i].patterns--
	} else {
		all[i].patterns++
	}
	if all[i].patterns == 0 {
		all = slices.Delete(all, i, i+1)
	}
	a.prefixes[k.resourceType] = all
}

// Len returns the number of ACLs.
func (a ACLs) Len() int { return a.count }

// at returns the entries for k, or nil if there are none.
func (a *ACLs) at(k key) []entry { return a.shards[emptyHash.with(k.name).shard()][k] }

// each calls f with the entries of every pattern that matches the resource name, until f returns true. The wildcard matches every name. This differs
// from Apache Kafka, whose search misses the wildcard for a name that starts with an asterisk, such as the group "*x", so that a DENY on "*" does not
// cover it (StandardAuthorizerData.checkSection).
func (a *ACLs) each(resourceType int8, name string, f func(entries []entry) (stop bool)) {
	if name != wildcard {
		if entries := a.at(key{resourceType, patternLiteral, wildcard}); entries != nil && f(entries) {
			return
		}
	}
	h, n := emptyHash, 0 // h is the hash of the first n bytes, so the name is hashed only once
	for _, p := range a.prefixes[resourceType] {
		if p.length > len(name) {
			break
		}
		h, n = h.with(name[n:p.length]), p.length
		if !a.prefixFilter.has(h) {
			continue
		}
		if entries := a.shards[h.shard()][key{resourceType, patternPrefixed, name[:n]}]; entries != nil && f(entries) {
			return
		}
	}
	if entries := a.shards[h.with(name[n:]).shard()][key{resourceType, patternLiteral, name}]; entries != nil {
		f(entries)
	}
}

// compareEntries orders the entries of a pattern, with User:* first and the rest by principal.
func compareEntries(a, b entry) int {
	if first := a.Principal == everyone; first != (b.Principal == everyone) {
		if first {
			return -1
		}
		return 1
	}
	return strings.Compare(a.Principal, b.Principal)
}

// entriesFor returns the User:* entries and the principal's own entries from the sorted entries of a pattern.
func entriesFor(entries []entry, principal string) [2][]entry {
	own := 0
	for own < len(entries) && entries[own].Principal == everyone {
		own++
	}
	low, high := own, len(entries)
	for low < high {
		if middle := (low + high) / 2; entries[middle].Principal < principal {
			low = middle + 1
		} else {
			high = middle
		}
	}
	for high < len(entries) && entries[high].Principal == principal {
		high++
	}
	return [2][]entry{entries[:own], entries[low:high]}
}

// nameHash is an incremental FNV-1a hash of a name.
type nameHash uint32

const emptyHash nameHash = 2166136261

func (h nameHash) with(text string) nameHash {
	for i := range len(text) {
		h = (h ^ nameHash(text[i])) * 16777619
	}
	return h
}

func (h nameHash) shard() int { return int(h % shards) }

// prefixFilter is a bitset of name hashes. Lookups can return false positives.
type prefixFilter [1 << 10]uint64

func (m *prefixFilter) set(h nameHash)      { m[h>>6%(1<<10)] |= 1 << (h % 64) }
func (m *prefixFilter) has(h nameHash) bool { return m[h>>6%(1<<10)]>>(h%64)&1 != 0 }
