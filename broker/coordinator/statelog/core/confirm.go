package core

import (
	"fmt"

	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

// confirmLeadership verifies that this broker leads the partition when the metadata image alone is not sufficient
// (statelog.Runtime.ElectUnconfirmed). It appends a no-op record and waits for it to be committed. If there were a later leader, the in-sync replicas
// would follow that leader and the record would never be committed. There is no timeout, because nothing can be known about the partition without its
// in-sync replicas. It returns false until leadership is confirmed.
func (c *Core) confirmLeadership() (bool, error) {
	if !c.Unconfirmed || planted.Is(planted.UnprovenCoordinator) {
		return true, nil
	}
	if c.confirmEnd == 0 {
		b, now := batch.NewBuilder(c.Compression), c.env.WallMs
		b.SetProducer(-1, -1, 0, false)
		b.Add(now, c.NoopRecord.Key, c.NoopRecord.Value)
		first, err := c.Log.Append(b.AppendTo(nil, c.Log.End(), c.Epoch), AppendOptions{NowMs: now})
		if err != nil {
			return false, confirmError(err)
		}
		c.confirmEnd = first + 1
	}
	hw, err := c.Log.HighWatermark()
	if err != nil {
		return false, confirmError(err)
	}
	if hw < c.confirmEnd {
		return false, nil
	}
	c.Unconfirmed = false
	c.Notify(Note{Kind: LeadershipConfirmed, Offset: c.confirmEnd - 1})
	return true, nil
}

func confirmError(err error) error {
	return fmt.Errorf("failed to confirm leadership of the partition: %w", err)
}
