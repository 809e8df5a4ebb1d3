# Shortcuts for developers. Every change must pass .ci/run.

.PHONY: check test lint bench bench-node bench-closed bench-memory bench-replication bench-transactions bench-groups bench-readers bench-requests bench-provision bench-migration bench-commits bench-console pictures demo-migration microbench fuzz ci soak package test-package

# Run before a commit: builds everything, runs the internal/lint rules, and vets and tests the packages that differ from main.
check:
	bash -euo pipefail -c 'source .ci/lib.sh; formatted; go build ./...; changed | xargs -r go vet; { changed; echo ./internal/lint; } | xargs go test'

test:
	go test ./...

lint:
	bash -euo pipefail -c 'source .ci/lib.sh; formatted; go vet ./...; go run "$$STATICCHECK" ./...; go test ./internal/lint'

# Runs the benchmarks and rewrites their tables in docs/reference/benchmarks.md. Needs an otherwise idle machine and about two hours.
# For the Go benchmarks of the individual packages, use `make microbench`.
bench:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 5h -v ./integration/bench

# All single-node benchmarks. Takes about 45 minutes and 20 GB of disk space.
bench-node:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 2h -v -run 'TestNodeLifecycle' ./integration/bench

# TLS throughput and the CPU time of authentication on one node. Takes about five minutes.
bench-closed:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 1h -v -run 'TestNodeTraffic/(peer|tls)' ./integration/bench

# RSS of one node during ten minutes of load.
bench-memory:
	KVORUM_BENCH=1 KVORUM_BENCH_MEMORY=1 KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 30m -v -run TestNodeMemory ./integration/bench

# Latency, throughput and failover with replication factor 3. Takes about 20 minutes.
bench-replication:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 1h -v -run '^TestReplication(Failover|Combined)?$$' ./integration/bench

# Transactions and Kafka Streams on six nodes. Takes about 20 minutes.
bench-transactions:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 1h -v -run '^TestReplicationTransactions$$' ./integration/bench

# Rebalances of 1,000 consumers, heartbeats of 10,000 consumers, and share groups. Takes about ten minutes.
bench-groups:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 30m -v -run '^TestNodeLifecycle(Groups|Shares)$$' ./integration/bench

# How long partitions go unconsumed when consumers join, leave or crash. Runs eight mostly idle nodes in parallel for about ten minutes.
bench-readers:
	KVORUM_BENCH=1 KVORUM_BENCH_READERS=1 KVORUM_PEERS=required go test -count 1 -timeout 1h -parallel 8 -v -run '^TestNodeRebalanceDowntime$$' ./integration/bench

# CPU time per small request, with 32 busy connections and with 1,000 connections. Takes about five minutes.
bench-requests:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 30m -v -run '^TestNodeRequests$$' ./integration/bench

# Compares this tree with another commit, or with another binary (COMMIT=FILE), in alternating pairs. Fails if this tree is slower.
COMMIT ?= HEAD~1
PAIRS ?= 20
bench-commits:
	KVORUM_BENCH=1 KVORUM_BENCH_COMMIT=$(COMMIT) KVORUM_BENCH_PAIRS=$(PAIRS) go test -count 1 -timeout 2h -v -run '^TestCommits' ./integration/bench

# Logs the resource usage table for docs/operate/sizing.md. Takes about two minutes.
bench-provision:
	KVORUM_BENCH=1 go test -count 1 -timeout 30m -v -run TestProvision ./integration/bench

# Page load times of the console in Chromium, with 10,000 topics and 1,000 groups. Takes about a minute.
bench-console:
	KVORUM_PEERS=required go test -run '^$$' -bench LargeCluster -benchtime 20x ./integration/browser

# Regenerates the screenshots of docs/operate/console.md after six minutes of load. Needs the Debian packages chromium and fonts-liberation.
pictures:
	KVORUM_PICTURES=$(CURDIR)/docs/pictures KVORUM_PEERS=required go test -count 1 -timeout 20m -v -run '^TestPictures$$' ./integration/browser

# Logs the timings of a ZooKeeper migration with Apache Kafka's controllers and with kvorum's. Takes about 15 minutes.
bench-migration:
	KVORUM_BENCH=1 KVORUM_PEERS=required go test -count 1 -timeout 2h -v -run 'TestBenchMigration$$' ./integration/leaving

microbench:
	bash -euo pipefail -c 'source .ci/lib.sh; packages | xargs go test -run "^$$" -bench . -benchmem'

fuzz:
	.ci/fuzz 60s

ci:
	.ci/run

soak:
	.ci/soak --rounds 200

# Demonstrates a migration from ZooKeeper with real ZooKeeper and Apache Kafka 3.9.2 processes. Needs Java 17, Maven and three to four minutes.
demo-migration:
	KVORUM_DEMO=1 KVORUM_PEERS=required go test -count 1 -timeout 30m -v -run 'TestDemo$$' ./integration/leaving

# Builds archives, Debian packages and images in dist/. To limit the platforms: make package PLATFORMS=linux/amd64,linux/arm64
package:
	GOWORK=off go -C packaging run . $(if $(PLATFORMS),-platforms $(PLATFORMS))

# Builds the packages for all platforms, then installs and tests the Debian package and the image in separate root file systems. Needs root,
# mmdebstrap and a Debian mirror. Takes up to an hour with an empty build cache.
test-package:
	KVORUM_PACKAGES=1 KVORUM_PEERS=required go test -count 1 -timeout 2h -v ./integration/install
