package producer

// A .snapshot file holds only the last batch of each producer, but a producer may retry any of
// its last Retained batches. The history holds all of them. It has the layout of a snapshot,
// with one entry per batch: the entries of a producer are adjacent, oldest first.

// History encodes the retained batches of the producers that have more than one. It returns nil
// if there is no such producer, because the snapshot is then complete.
func (s *State) History() []byte {
	var batches []Entry
	for _, e := range s.Entries() {
		if e.count < 2 {
			continue
		}
		for _, b := range e.Batches() {
			one := blank(e.ID)
			one.Epoch, one.TimestampMs = e.Epoch, b.TimestampMs
			one.push(b)
			batches = append(batches, one)
		}
	}
	if batches == nil {
		return nil
	}
	return AppendSnapshot(nil, batches)
}

// ParseHistory decodes the result of History into one entry per producer, for RestoreBatches.
// It fails with ErrCorrupt.
func ParseHistory(data []byte) ([]Entry, error) {
	batches, err := parseEntries(data)
	if err != nil {
		return nil, err
	}
	var producers []Entry
	for _, e := range batches {
		if n := len(producers); n == 0 || producers[n-1].ID != e.ID {
			producers = append(producers, e)
		} else if b, ok := e.Last(); ok {
			producers[n-1].push(b)
		}
	}
	return producers, nil
}

// LacksBatches reports whether some producer has written batches before the only one that s retains.
func (s *State) LacksBatches() bool {
	for _, e := range s.producers {
		if e.count == 1 && e.batches[0].FirstSequence() > 0 {
			return true
		}
	}
	return false
}

// RestoreBatches restores the producers' earlier batches after Load. An entry is used only if it ends with the same batch as the producer's state, so
// a stale history changes nothing.
func (s *State) RestoreBatches(history []Entry) {
	for i := range history {
		known := &history[i]
		e := s.producers[known.ID]
		if e == nil || e.Epoch != known.Epoch || e.count >= known.count {
			continue
		}
		// Timestamps are not compared, because a snapshot stores the producer's last timestamp, which may come from a marker.
		last, _ := e.Last()
		if b, _ := known.Last(); b.LastOffset == last.LastOffset && b.LastSequence == last.LastSequence {
			e.batches, e.count = known.batches, known.count
		}
	}
}
