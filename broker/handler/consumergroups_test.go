package handler

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// everywhere is a fake that reports whether all brokers support the newer group protocols.
type everywhere struct{ old bool }

func (e *everywhere) Supported(_ context.Context, brokers map[kafka.BrokerID]kafka.BrokerEpoch) bool {
	return !e.old && len(brokers) == 2
}

// Members can join with the consumer protocol only when all brokers support it. Existing members are not affected.
func TestConsumersWaitForOldBrokers(t *testing.T) {
	w := newFixture(t, func(c *Config) { c.Groups, c.Broker.Group.Consumers = idleGroups{}, true })
	w.publish(&record.FeatureLevelRecord{Name: image.FeatureGroupVersion, FeatureLevel: 1})
	heartbeat := func(epoch int32) errcode.Code {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch = "g", "m", epoch
		return errcode.Code(send[*kmsg.ConsumerGroupHeartbeatResponse](w, 1, req).ErrorCode)
	}
	for _, c := range []struct {
		old   bool
		epoch int32
		want  errcode.Code
	}{{true, 0, errcode.CoordinatorNotAvailable}, {true, 3, errcode.None}, {true, -1, errcode.None}, {false, 0, errcode.None}} {
		w.everywhere.old = c.old
		if got := heartbeat(c.epoch); got != c.want {
			t.Errorf("old broker %t, epoch %d: got %v, want %v", c.old, c.epoch, got, c.want)
		}
	}
}
