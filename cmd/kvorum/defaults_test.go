package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testwait"
)

func TestOneBrokersFileDecidesNoDeletion(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 3, kvorumtest.PropertyOf(1, "log.retention.ms", "1"), kvorumtest.PropertyOf(1, "offsets.retention.minutes", "1"),
		kvorumtest.Property("log.initial.task.delay.ms", "20"), kvorumtest.Property("log.retention.check.interval.ms", "20"))
	s := site{t, c.Bootstrap}
	s.await(exit.OK, "cluster health", `log.retention.ms: "1" on broker 1; "604800000" on brokers 2, 3`,
		"kvorum cluster config set log.retention.ms=604800000", `offsets.retention.minutes: "1" on broker 1`)
	s.expect(exit.OK, "topic create orders -p 1 -r 1")
	s.expect(exit.OK, "topic create probe -p 1 -r 1 -c retention.ms=1")
	s.expect(exit.OK, "partitions move orders-0=1 probe-0=1")
	s.mustProduce("orders", "abc")
	for range 2 { // The second deletion shows that a whole retention check has seen the records.
		s.mustProduce("probe", "x")
		testwait.Until(t, "retention has run", func() bool { return s.run("topic consume probe -o :end -f %v").stdout == "" })
	}
	s.expect(exit.OK, "topic consume orders -o :end -f %v", "abc")

	s.expect(exit.OK, "cluster config set log.retention.ms=604800000 --yes")
	testwait.Until(t, "the config is settled", func() bool { return !strings.Contains(s.run("cluster health").stdout, "log.retention.ms") })
}
