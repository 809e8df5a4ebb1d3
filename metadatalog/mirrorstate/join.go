package mirrorstate

import (
	"slices"

	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// TopicSelector returns a function that reports whether a mirror selects a topic.
func TopicSelector(m mirror.Mirror) func(name string) bool {
	matches := Selector(m.Topics, m.ExcludeTopics)
	return func(name string) bool {
		_, listed := slices.BinarySearch(m.Only, name)
		return (listed || len(m.Only) == 0) && matches(name)
	}
}

// join adopts topics for a reversal. It reopens a mirror that has ended, because a replacement would lose the stop points of the mirror's other topics.
func (d *decision) join(m mirror.Mirror, c mirror.Change) *errcode.Error {
	if m.Only = distinct(c.Topics); m.Ended {
		m.Ended, m.Paused = false, m.Unstarted
	}
	entry := Mirrors.Put(d.name, m)
	if err := checkEntrySize(entry, "The names of the reversed topics"); err != nil {
		return err
	}
	d.add(entry)
	for _, source := range c.Sources {
		if err := d.adoptTopic(m, source, true); err != nil {
			return err
		}
	}
	return nil
}
