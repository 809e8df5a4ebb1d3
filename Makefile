# Shortcuts for developers. Every change must pass .ci/run, and .ci/full has the remaining tests.

.PHONY: check test-short test test-processes lint microbench fuzz ci soak torture package test-package pictures demo-migration demo-mirror
.PHONY: bench bench-commits

# Run before a commit: builds everything, runs the internal/tools/lint rules, and tests the packages that differ from main.
check:
	bash -euo pipefail -c 'source .ci/lib.sh; formatted; go build ./...; { changed; echo ./internal/tools/lint; } | xargs go test'

# The test tiers. Each includes the one before it (docs/internals/testing.md).
test-short:
	go test -short ./...

test:
	go test ./...

test-processes:
	go test -tags processes -timeout 30m ./...

lint:
	.ci/run lint
	go test ./internal/tools/lint

# Measures every figure of docs/reference/benchmarks.md and of the README, and rewrites their tables. Needs root, an otherwise idle machine and over an hour.
# An interrupted run continues where it stopped. PARTS="NAME..." measures only those parts, and rewrites only their tables.
bench:
	go run ./integration/bench/publish $(PARTS)

# Compares this tree with another commit, or with another binary (COMMIT=FILE), in alternating pairs. Fails if this tree is slower.
COMMIT ?= HEAD~1
PAIRS ?= 20
bench-commits:
	KVORUM_BENCH=1 KVORUM_BENCH_COMMIT=$(COMMIT) KVORUM_BENCH_PAIRS=$(PAIRS) go test -tags processes -count 1 -timeout 2h -v -run '^TestCommits' ./integration/bench

# Regenerates the screenshots of docs/operate/console.md, in about four minutes. Needs the Debian packages chromium and fonts-liberation.
pictures:
	KVORUM_PICTURES=$(CURDIR)/docs/pictures KVORUM_PEERS=required go test -tags processes -count 1 -timeout 20m -v -run '^TestPictures$$' ./integration/operations/console

# Runs the Go benchmarks of the individual packages.
microbench:
	bash -euo pipefail -c 'source .ci/lib.sh; packages | xargs go test -run "^$$" -bench . -benchmem'

fuzz:
	.ci/fuzz 60s

ci:
	.ci/run

# Runs the ten batches that a release needs. For one batch, or for some of its parts, call .ci/soak.
soak:
	for batch in $$(seq 10); do .ci/soak --batch $$batch || exit; done

# Tests a whole cluster under random faults (docs/internals/torture.md). Needs Linux, root and MinIO.
# make torture [TIME=20m] [SEED=N] [BINARY=FILE [PREVIOUS=FILE]] [STEPS=NAME,...] [PLAN=FILE] [SHRINK=1]
TIME = 20m
SEED = $(shell date +%s)
torture:
	KVORUM_PEERS=required KVORUM_SEED=$(SEED) KVORUM_TORTURE_TIME=$(TIME) KVORUM_TORTURE_STEPS=$(STEPS) KVORUM_TORTURE_SHRINK=$(SHRINK) \
	KVORUM_TORTURE_BINARY=$(abspath $(BINARY)) KVORUM_TORTURE_PREVIOUS=$(abspath $(PREVIOUS)) KVORUM_TORTURE_PLAN=$(abspath $(PLAN)) \
	go test -tags processes -count 1 -timeout 0 -v -run '^TestTorture$$' ./integration/torture

# Demonstrates a migration from ZooKeeper with real ZooKeeper and Apache Kafka 3.9.2 processes. Needs Java 25, Maven and three to four minutes.
demo-migration:
	KVORUM_DEMO=1 KVORUM_PEERS=required go test -tags processes -count 1 -timeout 30m -v -run 'TestDemo$$' ./integration/migration/zookeeper

# Demonstrates a migration with a mirror between two kvorum processes. Needs only Go, and takes about 20 seconds after the build.
demo-mirror:
	KVORUM_DEMO=1 go test -tags processes -count 1 -timeout 30m -v -run 'TestDemo$$' ./integration/migration/mirrordemo

# Builds archives, Debian packages and images in dist/. To limit the platforms: make package PLATFORMS=linux/amd64,linux/arm64
package:
	GOWORK=off go -C deploy/packaging run . $(if $(PLATFORMS),-platforms $(PLATFORMS))

# Builds the packages for all platforms, then installs and tests the Debian package and the image on Debian machines with systemd and Docker.
# Needs root, mmdebstrap, systemd-nspawn and a Debian mirror. Takes about 20 minutes with an empty build cache.
test-package:
	KVORUM_PACKAGES=1 KVORUM_PEERS=required go test -tags processes -count 1 -timeout 2h -v ./integration/operations/install
