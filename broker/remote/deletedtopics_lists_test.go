package remote

import (
	"testing"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

func TestOutdatedListOfAReturnedDiskShortensNoWindow(t *testing.T) {
	withService(t, func(f *fixture) {
		id, lists := kafka.TopicID{42}, f.dirs.Values(sidecar.DeletedTieredTopics)
		for outdated := range lists {
			f.must(lists[outdated].Store(core.DeletedTopics{id: {LeftMs: 0, Witnessed: true}}))
			f.must(lists[1-outdated].Store(core.DeletedTopics{id: {LeftMs: 1000, Witnessed: true}}))
			if got := loadDeletedTopics(f.service.cfg).topics[id]; got.LeftMs != 1000 {
				t.Errorf("got %+v, want the longer window", got)
			}
		}
	})
}
