# The targets that people type; .ci/run is what a change must pass.

.PHONY: check test lint bench bench-node bench-closed bench-memory bench-replication bench-transactions bench-groups bench-readers bench-requests bench-provision bench-migration bench-commits bench-console pictures demo-migration microbench fuzz ci soak package test-package

# Before a commit: whether all builds, and vet, the rules of internal/lint and the unit tests of the packages that differ from main.
check:
	bash -euo pipefail -c 'source .ci/lib.sh; formatted; go build ./...; changed | xargs -r go vet; { changed; echo ./internal/lint; } | xargs go test'

test:
	go test ./...

lint:
	bash -euo pipefail -c 'source .ci/lib.sh; formatted; go vet ./...; go run "$$STATICCHECK" ./...; go test ./internal/lint'

# The side by side figures of docs/reference/benchmarks.md; they want a quiet machine and an hour. `make microbench` is every package's own benchmarks.
bench:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 3h -v ./integration/bench

# The part of one node: 20 minutes, 20 GB of disk.
bench-node:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 1h -v -run 'TestNode' ./integration/bench

# Of it what TLS and logins cost: five minutes.
bench-closed:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 1h -v -run 'TestNodeTraffic/(peer|closed)' ./integration/bench

# A node's resident memory over ten minutes of load.
bench-memory:
	KVORUM_BENCH=1 KVORUM_BENCH_MEMORY=1 KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 30m -v -run TestNodeMemory ./integration/bench

# Six nodes with three replicas of everything: about 20 minutes.
bench-replication:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 1h -v -run '^TestReplication(BesideIdle)?$$' ./integration/bench

# Transactions on six nodes of each make, and Kafka Streams: ten minutes.
bench-transactions:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 1h -v -run '^TestReplicationTransactions$$' ./integration/bench

# Groups of 1,000 consumers, heartbeats of 10,000, and share groups: ten minutes.
bench-groups:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 30m -v -run '^TestNode(Groups|Shares)$$' ./integration/bench

# How long partitions stand unread when consumers come and go, on eight nodes at once that wait most of the time: ten minutes.
bench-readers:
	KVORUM_BENCH=1 KVORUM_BENCH_READERS=1 KVORUM_PEERS=required go test -count 1 -timeout 1h -parallel 8 -v -run '^TestNodeReaders$$' ./integration/bench

# Small requests: processor time of each, for a few busy connections and for 1,000.
bench-requests:
	KVORUM_BENCH=1 KVORUM_PEERS=required KVORUM_BENCH_TABLE=docs/reference/benchmarks.md go test -count 1 -timeout 30m -v -run '^TestNodeRequests$$' ./integration/bench

# This tree's kvorum beside that of another commit (or another binary: COMMIT=FILE), in alternating pairs of 15 s; it fails where this one is slower.
COMMIT ?= HEAD~1
PAIRS ?= 20
bench-commits:
	KVORUM_BENCH=1 KVORUM_BENCH_COMMIT=$(COMMIT) KVORUM_BENCH_PAIRS=$(PAIRS) go test -count 1 -timeout 2h -v -run '^TestCommits' ./integration/bench

# What docs/operate/sizing.md says to provision: two minutes; the table is in the log.
bench-provision:
	KVORUM_BENCH=1 go test -count 1 -timeout 30m -v -run TestProvision ./integration/bench

# How soon the console's pages show something in Chromium, of 10,000 topics and 1,000 groups: a minute.
bench-console:
	KVORUM_PEERS=required go test -run '^$$' -bench LargeCluster -benchtime 20x ./integration/browser

# The pictures of docs/operate/console.md, of a cluster that is in use for six minutes; Debian's chromium and fonts-liberation are needed.
pictures:
	KVORUM_PICTURES=$(CURDIR)/docs/pictures KVORUM_PEERS=required go test -count 1 -timeout 20m -v -run '^TestPictures$$' ./integration/browser

# A migration by Apache's own controllers beside one by kvorum's: a quarter of an hour; the table is in the log.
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

# The way out of ZooKeeper, to watch: real ZooKeeper and Kafka 3.9.2 processes (Java 17 and Maven are needed), three to four minutes.
demo-migration:
	KVORUM_DEMO=1 KVORUM_PEERS=required go test -count 1 -timeout 30m -v -run 'TestDemo$$' ./integration/leaving

# Archives, Debian packages and images in dist/, for all platforms or for those that are named: make package PLATFORMS=linux/amd64,linux/arm64
package:
	GOWORK=off go -C packaging run . $(if $(PLATFORMS),-platforms $(PLATFORMS))

# The packages of all platforms, and the Debian package and the image installed in file systems of their own and used. Where Go has to compile everything
# for each platform, that takes a good part of an hour; it needs root, mmdebstrap and a Debian mirror.
test-package:
	KVORUM_PACKAGES=1 KVORUM_PEERS=required go test -count 1 -timeout 2h -v ./integration/install
