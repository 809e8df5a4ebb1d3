package server

import (
	"log/slog"
	"strings"
	"testing"

	"kvorum/config"
)

func TestAddressOfTheRemoteLogMetadataIsReported(t *testing.T) {
	const key = "rlmm.config.remote.log.metadata.common.client.bootstrap.servers"
	properties, err := config.Parse("process.roles=broker\nnode.id=1\nlisteners=PLAINTEXT://localhost:9092\ncontroller.listener.names=CONTROLLER\n" +
		"controller.quorum.bootstrap.servers=localhost:9093\nkvorum.remote.storage.url=file:///remote\n" + key + "=other:9092\n")
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.ParseNode(properties)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	warnOfIgnoredConfigs(slog.New(slog.NewTextHandler(&log, nil)), cfg)
	if !strings.Contains(log.String(), `only in its own cluster" key=`+key) {
		t.Errorf("got the log %q", log.String())
	}
}
