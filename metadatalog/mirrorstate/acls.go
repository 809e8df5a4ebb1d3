package mirrorstate

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// ACLDigest identifies an ACL among the ACLs of one group or topic. Entries store the result, so it must not change.
func ACLDigest(a image.ACL) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %x %x", a.PermissionType, a.Operation, a.Principal, a.Host))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// DisownACLs returns the records that remove ACLs from the entries of topics and groups, so that no mirror deletes those ACLs. It applies when a client
// creates ACLs that already exist, which would otherwise leave no trace, and when ACLs are deleted, because a client may create them again.
func DisownACLs(im *image.Image, acls []image.ACL) []record.Message {
	return append(disownTopicACLs(im, literalDigests(acls, kmsg.ACLResourceTypeTopic)), disownGroupACLs(im, literalDigests(acls, kmsg.ACLResourceTypeGroup))...)
}

func isLiteral(a *image.ACL, resource kmsg.ACLResourceType) bool {
	return a.ResourceType == int8(resource) && a.PatternType == int8(kmsg.ACLResourcePatternTypeLiteral)
}

// literalDigests returns the digests of the literal ACLs for one type of resource, by its name.
func literalDigests(acls []image.ACL, resource kmsg.ACLResourceType) map[string][]string {
	digests := map[string][]string{}
	for _, a := range acls {
		if isLiteral(&a, resource) {
			digests[a.ResourceName] = append(digests[a.ResourceName], ACLDigest(a))
		}
	}
	return digests
}

func disownTopicACLs(im *image.Image, digests map[string][]string) (records []record.Message) {
	for _, name := range slices.Sorted(maps.Keys(digests)) {
		topic := im.TopicByName(name)
		if topic == nil {
			continue
		}
		created := func(digest string) bool { return slices.Contains(digests[name], digest) }
		if entry, _ := topicEntry(im, topic.ID); slices.ContainsFunc(entry.ACLs, created) {
			entry.ACLs = slices.DeleteFunc(entry.ACLs, created)
			records = append(records, Topics.Put(topic.ID, entry))
		}
	}
	return records
}

func disownGroupACLs(im *image.Image, digests map[string][]string) (records []record.Message) {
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

// storeTopicACLs stores the copied ACLs of the topics that are still being mirrored.
func (d *decision) storeTopicACLs(acls map[kafka.TopicID][]string) *errcode.Error {
	for _, id := range slices.SortedFunc(maps.Keys(acls), func(a, b kafka.TopicID) int { return bytes.Compare(a[:], b[:]) }) {
		entry, _ := topicEntry(d.Image, id)
		if entry.Mirror != d.name || entry.Phase != mirror.Mirroring || slices.Equal(entry.ACLs, acls[id]) {
			continue
		}
		entry.ACLs = acls[id]
		if err := checkEntrySize(Topics.Put(id, entry), "The topic's configs and ACLs"); err != nil {
			return err
		}
		d.add(Topics.Put(id, entry))
	}
	return nil
}

// Deleted returns the records that accompany the deletion of a topic. They remove its entries and its copied ALLOW ACLs, which must not open a later topic with
// the same name. The DENY ACLs remain, because the topic may be restored.
func Deleted(im *image.Image, topic *image.Topic) []record.Message {
	records := forget(im, topic)
	entry, _ := topicEntry(im, topic.ID)
	if len(entry.ACLs) == 0 {
		return records
	}
	for a := range im.ACLs() {
		allows := a.PermissionType == int8(kmsg.ACLPermissionTypeAllow)
		if allows && a.ResourceName == topic.Name && isLiteral(a, kmsg.ACLResourceTypeTopic) && slices.Contains(entry.ACLs, ACLDigest(*a)) {
			records = append(records, record.Message{Record: &record.RemoveAccessControlEntryRecord{ID: a.ID}})
		}
	}
	return records
}
