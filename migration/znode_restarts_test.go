package migration_test

import (
	"fmt"
	"testing"

	"kvorum/migration/znode"
)

func TestRestartedBrokersLeaveTheISR(t *testing.T) {
	const stateZxid, down = 10, 0
	for name, c := range map[string]struct {
		registered [3]int64 // zxids of brokers 1 to 3
		want       string
	}{
		"no restart":                   {[3]int64{1, 2, 3}, "leader 1, ISR [1 2], epochs 5 and 7"},
		"replica outside the ISR":      {[3]int64{1, 2, 11}, "leader 1, ISR [1 2], epochs 5 and 7"},
		"leader":                       {[3]int64{11, 2, 3}, "leader 2, ISR [2], epochs 6 and 8"},
		"follower":                     {[3]int64{1, 11, 3}, "leader 1, ISR [1], epochs 6 and 8"},
		"leader is down":               {[3]int64{down, 2, 3}, "leader 2, ISR [2], epochs 6 and 8"},
		"whole ISR":                    {[3]int64{12, 11, 3}, "leader 1, ISR [1], epochs 6 and 8"},
		"leader, and follower is down": {[3]int64{11, down, 3}, "leader 2, ISR [2], epochs 6 and 8"},
	} {
		tree := znode.NewTree()
		tree.Add(znode.TopicPath("t"), znode.Node{Data: []byte(`{"version":1,"topic_id":"2ZEjyaWxQhes7aa_NzlQ4Q","partitions":{"0":[1,3,2]}}`)})
		tree.Add(znode.StatePath("t", 0), znode.Node{Version: 7, ModifiedZxid: stateZxid,
			Data: []byte(`{"controller_epoch":1,"leader":1,"version":1,"leader_epoch":5,"isr":[1,2]}`)})
		for i, zxid := range c.registered {
			if zxid != down {
				tree.Add(fmt.Sprint(znode.BrokerIDsPath, "/", i+1), znode.Node{CreatedZxid: zxid})
			}
		}
		s := znode.Decode(tree)
		s.ApplyRestarts(tree)
		p := s.Topics[0].States[0]
		if got := fmt.Sprintf("leader %d, ISR %v, epochs %d and %d", p.Leader, p.ISR, p.LeaderEpoch, p.Epoch); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
