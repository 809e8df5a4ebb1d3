package balance

// topic is a range of state.partitions.
type topic struct {
	first, end int32
	counts     []int32 // replicas per broker index; nil until needed, and always for a small topic
}

// smallTopic is the number of partitions up to which a topic's replicas are counted on demand. A table for each of many small topics would take more
// memory than the rest of the state.
const smallTopic = 8

func (s *state) groupTopics() {
	for i := range s.partitions {
		p := &s.partitions[i]
		if i == 0 || p.Topic != s.partitions[i-1].Topic {
			s.topics = append(s.topics, topic{first: int32(i)})
		}
		p.topic = int32(len(s.topics) - 1)
		s.topics[p.topic].end = int32(i + 1)
	}
}

// topicReplicas returns the number of replicas of p's topic on b.
func (s *state) topicReplicas(p *partition, b *broker) (n int32) {
	t := &s.topics[p.topic]
	if t.end-t.first <= smallTopic {
		for i := t.first; i < t.end; i++ {
			if s.partitions[i].on(b) {
				n++
			}
		}
		return n
	}
	if t.counts == nil {
		t.counts = make([]int32, len(s.brokers))
		for i := t.first; i < t.end; i++ {
			for _, holder := range s.partitions[i].now {
				t.counts[holder.index]++
			}
		}
	}
	return t.counts[b.index]
}
