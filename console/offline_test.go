package console

import (
	"testing"

	"kvorum/broker/kvorumtest"
)

func TestPagesStateWhatAStoppedBrokerHides(t *testing.T) {
	t.Parallel()
	w := watchCluster(t, 2, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 2, Replicas: 1}))
	w.brokers.Stop(2)
	awaitData(w, "/brokers", func(l brokerList) bool { return len(l.Brokers) == 2 && !l.Brokers[1].Answers() })
	containsAll(t, w.page("/"), `the broker is not responding</span></td><td>-</td><td class="number optional">-</td><td class="number optional">-</td>`)
	containsAll(t, w.page("/transactions"), "is incomplete: describe open transactions in orders-")
}
