// Package bench compares kvorum with Apache Kafka 4.4.0 on one machine. The TestNode benchmarks measure a single combined node, and the
// TestReplication benchmarks measure clusters with replication factor 3. The TestCommits benchmarks compare kvorum with a build of another commit.
// The TestDataPath benchmarks also compare it with package floor, and TestMirror compares a mirror with MirrorMaker 2. The remaining benchmarks measure
// the controllers and the resources to provision.
//
// A comparison warms up both implementations with the measured workload and then alternates between them. Rows that include JVM startup are labeled
// "Cold start".
//
// `make bench` runs the benchmarks at full size and writes the tables into docs/reference/benchmarks.md. Without KVORUM_BENCH=1, each benchmark runs
// once as a small smoke test, whose figures are meaningless. Most of the smoke tests are in the soak tier.
package bench
