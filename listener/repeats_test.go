package listener

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestQueriesLoseOnlyRepeatedResources(t *testing.T) {
	t.Parallel()
	group := func(name string, epoch int32, partitions ...int32) kmsg.OffsetFetchRequestGroup {
		g := kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: epoch}
		if partitions != nil {
			g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: partitions}}
		}
		return g
	}
	distinct := []kmsg.OffsetFetchRequestGroup{group("a", 0, 1), group("a", 0, 2), group("a", 0, 3), group("a", 0, 4), group("b", 0, 0), group("a", 0)}
	req := &kmsg.OffsetFetchRequest{Groups: append(slices.Clone(distinct), group("a", 1, 0, 0, 0, 0, 5), group("a", 2, 0), group("a", 3, 0, 6))}
	dropRepeats(req)
	if want := append(distinct, group("a", 1, 0, 0, 0, 5), group("a", 3, 6)); !reflect.DeepEqual(req.Groups, want) {
		t.Errorf("got %+v, want %+v", req.Groups, want)
	}
}
