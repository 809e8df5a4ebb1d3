//go:build processes && linux

package install

import (
	"strings"
	"testing"

	"kvorum/internal/testkit/testrepo"
)

const imageSection = "Container image"

// bootWithDocker starts a machine that can run containers and has the kvorum binary as a client.
func (f *fixture) bootWithDocker(t *testing.T) *machine {
	t.Helper()
	m := f.boot(t, dockerOptions...)
	m.upload(f.binary(t), "../usr/local/bin/kvorum")
	return m
}

func (f *fixture) testImage(t *testing.T) {
	m := f.bootWithDocker(t)
	m.run(f.page.block(t, imageSection, 0)...)
	m.produce("first")
	m.run(f.page.inline(t, "docker stop kvorum"), f.page.inline(t, "docker rm"))

	m.run(f.page.block(t, imageSection, 1)...)
	m.await("docker exec kvorum " + health)
	m.produce("second", "first")
	m.run("docker cp kvorum:/etc/ssl/certs/ca-certificates.crt roots.pem && test $(grep -c 'BEGIN CERTIFICATE' roots.pem) -gt 50")
	m.run(f.page.inline(t, "docker stop -"))
	m.expect("docker inspect --format '{{.State.ExitCode}}' kvorum", "0")
	m.run(f.page.inline(t, "kvorum storage random-uuid") + " | grep -xE '[A-Za-z0-9_-]{22}'")

	m.run("docker run -d --name dev -p 127.0.0.1:9092:9092 kvorum dev --ephemeral --listen 0.0.0.0 --advertise localhost")
	m.await("kvorum topic create orders")
	m.produce("third")
	m.run("docker logs dev 2>&1 | grep 'Any client that can reach port 9092'")
}

// testCompose follows the Docker Compose sections of the containers page.
func (f *fixture) testCompose(t *testing.T) {
	const allHealthy = health + " | grep -x 'healthy: 6 partitions, brokers 1,2,3'"
	containers := readPage(t, "docs/operate/containers.md")
	script := func(heading string, index int) string { return strings.Join(containers.block(t, heading, index), "\n") }
	m := f.bootWithDocker(t)
	m.upload(testrepo.Path("deploy"), "deploy")
	m.run(f.page.block(t, imageSection, 0)[0], script("Docker Compose", 0))
	m.dir = "/root/deploy/compose"
	m.run(containers.inline(t, "sudo chown"), script("Docker Compose", 1))
	m.run("kvorum profile create compose -b localhost:29092,localhost:39092,localhost:49092", "kvorum topic create orders --partitions 6")
	m.produce("first")

	m.run(`sed -i 's/^  KAFKA_LOG_DIRS:.*/&\n  KAFKA_LOG_RETENTION_HOURS: 24/' compose.yaml`, script("Rolling upgrade with Compose", 0))
	m.expect("docker inspect $(docker compose ps --quiet) | grep -c KAFKA_LOG_RETENTION_HOURS=24", "3")
	m.await(allHealthy)

	m.run(script("Lost Compose volume", 0))
	m.await(allHealthy)
	m.expect(consumeOrders, "first")
}
