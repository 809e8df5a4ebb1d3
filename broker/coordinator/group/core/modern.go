package core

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

// eachModern calls f for each non-classic group.
func (s *State) eachModern(f func(id, kind, state string)) {
	s.modernGroups.Scan(func(id string, o *modernGroup) bool {
		f(id, o.groupType.name, o.Phase())
		return true
	})
}

// removeIfNoOffsets removes a group that has no committed or pending offsets. The group must have no other records.
func (s *State) removeIfNoOffsets(id string) {
	if s.isPending(offsetPrefix(id)) {
		return
	}
	committed := false
	s.eachOffset(id, func(string, *Committed) bool {
		committed = true
		return false
	})
	if !committed {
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
