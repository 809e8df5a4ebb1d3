package mirrorstate

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// ACLDigest identifies an ACL among the ACLs of one group. Group entries store the result, so it must not change.
func ACLDigest(a image.ACL) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %x %x", a.PermissionType, a.Operation, a.Principal, a.Host))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// DisownACLs returns the records that remove literal group ACLs from the group entries, so that no mirror deletes those ACLs. It applies when a client
// creates ACLs that already exist, which would otherwise leave no trace.
func DisownACLs(im *image.Image, acls []image.ACL) (records []record.Message) {
	digests := map[string][]string{}
	for _, a := range acls {
		digests[a.ResourceName] = append(digests[a.ResourceName], ACLDigest(a))
	}
	stored, _ := Mirrors.Read(im, statetable.Contents[string, mirror.Mirror]{})
	for _, group := range slices.Sorted(maps.Keys(digests)) {
		created := func(digest string) bool { return slices.Contains(digests[group], digest) }
		for _, m := range stored.Entries {
			key := groupKey(m.Key, m.Value, group)
			if entry, _ := Groups.Get(im, key); slices.ContainsFunc(entry.ACLs, created) {
				entry.ACLs = slices.DeleteFunc(entry.ACLs, created)
				records = append(records, Groups.Put(key, entry))
			}
		}
	}
	return records
}
