package core

import "kvorum/broker/coordinator/group/core/kind"

// isModern reports whether the group is a consumer, share or streams group.
func (s *State) isModern(id string) bool { return s.modern(id) != nil }

// isEmptyConvertible reports whether a non-classic group is empty and may be treated as a classic group (GroupMetadataManager.maybeDeleteEmptyConsumerGroup and
// maybeDeleteEmptyStreamsGroup).
func (s *State) isEmptyConvertible(id string) bool {
	o := s.modern(id)
	return o != nil && o.groupType.classic && o.Members() == 0
}

// hasModernMember reports whether the group is a non-classic group that has members.
func (s *State) hasModernMember(id string) bool {
	o := s.modern(id)
	return o != nil && o.Members() > 0
}

// removeIfNoOffsets removes a group that has no committed or pending offsets. The group must have no other records.
func (s *State) removeIfNoOffsets(id string) {
	if prefix := offsetPrefix(id); !s.isPending(prefix) && !kind.HasPrefix(s.offsets, prefix) {
		s.groups.Delete(id)
	}
}

// dropModern writes tombstones for all records of a non-classic group. The key that marks the group's existence comes last, so that an interrupted
// deletion can be retried.
func (t *step) dropModern(id string) {
	o := t.editModern(id)
	if o == nil {
		return
	}
	for _, k := range o.Keys() {
		t.put(k, nil)
	}
	t.removeIfDeleted(id)
}
