package mirror

// Limits on the group entries of a mirror.
const (
	// MaxGroupEntries is twice the number of groups that a mirror lists, because an entry remains until the copied offsets have expired too.
	MaxGroupEntries = 20_000
	// MaxGroupsReported limits each list of groups in a Report, so that the largest entries fit in one request.
	MaxGroupsReported = 100
	MaxGroupNameBytes = 1024
	// MaxGroupConfigBytes limits the names and values in GroupEntry.Configs, and MaxCopiedACLs limits GroupEntry.ACLs and Topic.ACLs.
	MaxGroupConfigBytes = 2048
	MaxCopiedACLs       = 900
)

// GroupEntry is the stored record of a group that a mirror copies. The entry with the empty name is not a group. It records that the mirror has examined
// the groups that the destination already had.
type GroupEntry struct {
	Name  string `json:"name"`
	Share bool   `json:"share,omitempty"`
	// Owned is true if the destination's group is the mirror's copy. Only such a group receives configs and ACLs.
	Owned bool `json:"owned,omitempty"`
	// LocalOffsets is true if the destination's own group already had offsets in the mirror topics. The mirror does not overwrite them.
	LocalOffsets bool `json:"local_offsets,omitempty"`
	// AdoptedMs, in the entry with the empty name, is the latest Topic.SinceMs among the reversed topics whose groups have been examined.
	AdoptedMs int64 `json:"adopted_ms,omitempty"`
	// Configs is like Topic.Configs.
	Configs map[string]string `json:"configs,omitempty"`
	// ACLs holds a digest of each ACL that the mirror has created on the group and may delete.
	ACLs []string `json:"acls,omitempty"`
}
