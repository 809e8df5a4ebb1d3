package balance

// evenBytes pursues ReplicaBytes. From the largest partition to the smallest, it moves a replica to the broker with the fewest bytes if that broker
// remains lighter than the source was, by more than half the tolerance.
func (s *state) evenBytes() {
	var all []*partition
	for i := range s.partitions {
		if p := &s.partitions[i]; p.movable && p.size > 0 {
			all = append(all, p)
		}
	}
	causes := make([]*cause, len(s.brokers))
	for i, b := range s.brokers {
		causes[i] = &cause{ReplicaBytes, b.describe(stored)}
	}
	for _, p := range largestFirst(all) {
		for i, from := range p.now {
			var to *broker
			limit := from.load[stored] - p.size - int64(from.share[stored]*s.Tolerance/2)
			for _, b := range s.brokers {
				if b.load[stored] < limit && p.canMove(i, b) && !p.leavesLeaderRacks(i, b) {
					to, limit = b, b.load[stored]
				}
			}
			if to != nil {
				s.move(p, from, to, causes[from.index])
			}
		}
	}
}
