package mirror

// Fetching reports whether the leader of a partition in this state is trying to follow the source.
func (s State) Fetching() bool {
	return s == StateVerifying || s == StateMirroring || s == StateRetrying
}

// Synchronizing reports whether the mirror's coordinator is expected to poll the source. Otherwise Sync is out of date, and its errors do not matter.
func (m *MirrorStatus) Synchronizing() bool { return !m.Paused && !m.Ended }
