// Package bench compares kvorum with Apache Kafka 4.4.0 on one machine. A comparison warms up both implementations with the measured workload and then
// alternates between them. Rows that include JVM startup are labeled "Cold start".
//
// `make bench` runs the benchmarks that docs/reference/benchmarks.md publishes; package publish lists them. The others are for investigations, and only log
// their figures:
//
//	KVORUM_BENCH=1 KVORUM_PEERS=required go test -tags processes -count 1 -timeout 2h -v -run TEST ./integration/bench
//
// TestTransactions and TestControllers compare transactions and metadata changes with Apache Kafka. The TestDataPath benchmarks compare kvorum with
// package floor. With KVORUM_BENCH_QUICK=1 instead of KVORUM_BENCH=1, they run three rounds without a warm-up and without Apache Kafka. The TestCommits
// benchmarks compare kvorum with a build of another commit (`make bench-commits`). TestOverload is not a benchmark: it checks a limit on the RSS.
//
// Without KVORUM_BENCH=1, each benchmark runs once as a small smoke test, whose figures are meaningless. Most of the smoke tests are in the soak tier.
package bench
