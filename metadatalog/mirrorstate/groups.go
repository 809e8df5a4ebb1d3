package mirrorstate

import (
	"crypto/sha256"
	"encoding/base64"
	"reflect"
	"strconv"
	"strings"

	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// Groups holds the groups that mirrors copy. It is not part of State, because it changes often and only a mirror's coordinator reads it.
var Groups = statetable.New[string, mirror.GroupEntry]("mirror.groups", func(k string) string { return k }, func(k string) (string, error) { return k, nil })

// GroupPrefix starts the keys of a mirror's groups. It includes the creation time, because a controller of an earlier release leaves the entries behind
// when it deletes a mirror, and a new mirror with that name must not own those groups.
func GroupPrefix(name string, m mirror.Mirror) string {
	return name + ":" + strconv.FormatInt(m.CreatedMs, 10) + ":"
}

// groupKey uses a digest, because a group ID can be long and can contain a slash, which marks a key as a secret.
func groupKey(name string, m mirror.Mirror, group string) string {
	digest := sha256.Sum256([]byte(group))
	return GroupPrefix(name, m) + base64.RawURLEncoding.EncodeToString(digest[:16])
}

func (d *decision) groupKeys() []string {
	if stored := d.Image.Config(Groups.Resource()); stored != nil {
		return stored.Keys()
	}
	return nil
}

// storeGroups removes and stores the reported group entries. It ignores new entries beyond the limit. The coordinator reads the outcome from its image.
func (d *decision) storeGroups(r mirror.Report) *errcode.Error {
	if len(r.Groups)+len(r.ForgetGroups) == 0 {
		return nil
	}
	if max(len(r.Groups), len(r.ForgetGroups)) > mirror.MaxGroupsReported {
		return invalid("A ReportMirror request can list at most %d groups.", mirror.MaxGroupsReported)
	}
	m, err := d.definition()
	if err != nil {
		return err
	}
	for _, name := range distinct(r.ForgetGroups) {
		if key := groupKey(d.name, m, name); Groups.Has(d.Image, key) {
			d.add(Groups.Delete(key))
		}
	}
	count, prefix := 0, GroupPrefix(d.name, m)
	for _, key := range d.groupKeys() {
		if strings.HasPrefix(key, prefix) {
			count++
		}
	}
	for _, entry := range r.Groups {
		key := groupKey(d.name, m, entry.Name)
		old, exists := Groups.Get(d.Image, key)
		// If two coordinators overlap, the second one takes the first one's copy for a local group. Ownership therefore lasts as long as the entry.
		entry.Owned = old.Owned || entry.Owned && !d.hasOtherOwner(entry.Name)
		if !exists {
			count++
		}
		if !exists && count > mirror.MaxGroupEntries || exists && reflect.DeepEqual(old, entry) {
			continue
		}
		put := Groups.Put(key, entry)
		if err := checkEntrySize(put, "The group's name, configs and ACLs"); err != nil {
			return err
		}
		d.add(put)
	}
	return nil
}

func (d *decision) hasOtherOwner(group string) bool {
	for name, m := range d.Cache.Read(d.Image).Mirrors {
		if entry, _ := Groups.Get(d.Image, groupKey(name, m, group)); entry.Owned && name != d.name && !m.Ended {
			return true
		}
	}
	return false
}

// forgetGroups removes the group entries of this mirror, and of mirrors that no longer exist.
func (d *decision) forgetGroups() {
	for _, key := range d.groupKeys() {
		if name, _, _ := strings.Cut(key, ":"); name == d.name || !Mirrors.Has(d.Image, name) {
			d.add(Groups.Delete(key))
		}
	}
}
