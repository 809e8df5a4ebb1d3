package main

import (
	"slices"
	"strings"
)

// part is the unit in which a run is resumed.
type part struct {
	name  string
	dir   string // the package of the tests
	tests []string
	env   []string
}

const benchDir, failoverDir = "integration/bench", "integration/faults/failover"

var parts = []part{
	{"traffic", benchDir, []string{"TestTraffic"}, nil},
	{"scale", benchDir, []string{"TestScale"}, nil},
	failoverPart("kvorum", "3"),
	failoverPart("apache", "1"), // A round takes over two minutes, and its result is determined by timeouts.
	{"background", benchDir, []string{"TestBackgroundWork"}, nil},
	{"resources", benchDir, []string{"TestProvision"}, nil},
	// 60 brokers are the most that two cores can run with the default timeouts, and only if the brokers do not share a disk.
	{"brokers", benchDir, []string{"TestManyBrokersOperations"}, []string{"KVORUM_BENCH_BROKERS=60", "KVORUM_BENCH_TOPICS=2", "TMPDIR=/dev/shm"}},
	{"simulated", benchDir, []string{"TestManyBrokersSimulated"}, nil},
}

func failoverPart(implementation, rounds string) part {
	return part{"failover-" + implementation, failoverDir, []string{"TestBenchClients", "TestBenchClientsRollingRestart"}, []string{
		"KVORUM_BROKER=" + implementation, "KVORUM_ROUNDS=" + rounds, "KVORUM_LIMIT=75s", "KVORUM_FAULTS=kill-active,vanish,isolate,stall",
		"KVORUM_CLIENTS=java,java-tuned,librdkafka,librdkafka-tuned",
	}}
}

func partNames() (names []string) {
	for _, p := range parts {
		names = append(names, p.name)
	}
	return names
}

// table is a generated table of the benchmarks page.
type table struct {
	name string
	test string // the table holds the figures of the tests whose names have this prefix
}

// parts returns the parts that measure the table.
func (t table) parts() []part {
	test, _, _ := strings.Cut(t.test, "/")
	return slices.DeleteFunc(slices.Clone(parts), func(p part) bool { return !slices.Contains(p.tests, test) })
}

var tables = []table{
	{"throughput", "TestTraffic/throughput"},
	{"latency", "TestTraffic/latency"},
	{"failover", "TestBenchClients"},
	{"memory", "TestTraffic/memory"},
	{"partitions", "TestScale"},
	{"resources", "TestProvision"},
	{"brokers", "TestManyBrokersOperations"},
	{"simulated", "TestManyBrokersSimulated"},
	{"background", "TestBackgroundWork"},
}

// headline is a row that the README repeats under a title of its own.
type headline struct{ title, row string }

var headlines = []headline{
	{"Produce throughput, 6 partitions, 1 MB batches", "Produce throughput, 6 partitions, 1 MB batches"},
	{"Produce latency at 200 records/s, p50", "Produce latency, 200 records/s, p50"},
	{"Produce latency at 200 records/s, p99", "Produce latency, 200 records/s, p99"},
	{"Outage if the active controller's node is killed", "Process killed, active controller: Java"},
	{"Outage if a disk stalls", "Disk stalls, not the active controller: Java"},
	{"Outage if a machine vanishes", "Machine vanishes, not the active controller: Java"},
	{"Memory (RSS) per node after load", "RSS per node after the throughput rounds"},
	{"Cold start, until the first acknowledged record", "Cold start, until the first acknowledged record"},
}
