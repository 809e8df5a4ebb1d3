package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
)

type hidden struct{ Password string }

func (hidden) String() string { return "[hidden]" }

func TestJSONLogsCoverEveryLineAndHideSecrets(t *testing.T) {
	const secret = "secret-host.example"
	values := filepath.Join(t.TempDir(), "values.properties")
	clitest.WriteFile(t, values, "host="+secret+"\n")
	file, _ := clitest.ControllerConfig(t, "config.providers=file", "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
		"kvorum.metrics.listener=${file:"+values+":host}:9644")
	cfg, err := configfile.ReadNode(nil, file)
	if err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	f := logFlags{level: "info", format: cli.JSONLogs}
	err = f.withLogger(&stderr, func(logger *slog.Logger) error {
		logListeners(logger, cfg)
		logger.Info("values", "credentials", hidden{secret}, "broker", kafka.BrokerID(3), "after", time.Second)
		logger.With("component", "broker").With("component", "groups").Info("nested", "component", "loader", "level", 7)
		log.Print("from package log")
		slog.Warn("from the default logger", "error", fmt.Errorf("dial %s", secret))
		return fmt.Errorf("resolve %s:\nfailed", secret)
	})
	if !errors.As(err, new(exit.SilentError)) {
		t.Errorf("got %v, want the error to be logged only", err)
	}
	text := stderr.String()
	for line := range strings.Lines(text) {
		if !json.Valid([]byte(line)) || strings.Contains(line, secret) {
			t.Errorf("this line is not JSON or contains a secret: %s", line)
		}
	}
	for _, want := range []string{
		`"roles":"controller","listeners":"CONTROLLER://127.0.0.1:19091"`, `"credentials":"[hidden]","broker":3,"after":"1s"`, `"msg":"from package log"`,
		`"msg":"from the default logger"`, `"level":"ERROR","msg":"exiting"`,
		`"component":"broker","component_2":"groups","component_3":"loader","level_2":7`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the log lacks %s:\n%s", want, text)
		}
	}
}
