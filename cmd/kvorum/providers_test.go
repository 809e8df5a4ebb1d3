package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

// Resolved values stay hidden for the life of the process, so each of these tests uses a value that no other test uses.

func TestConsoleToolsHideResolvedValuesInErrors(t *testing.T) {
	t.Setenv("WORD", "console-tool-secret")
	file := filepath.Join(t.TempDir(), "client.properties")
	text := "config.providers=env\nconfig.providers.env.class=" + config.EnvironmentProvider + "\n"
	broker, topic := sharedBroker(t), uniqueName("a")
	for tool, property := range map[string]string{"producer": "acks=${env:WORD}", "consumer": "auto.offset.reset=${env:WORD}"} {
		for line, argument := range map[string]string{property: "client.id=a", "": property} {
			if err := os.WriteFile(file, []byte(text+line), 0o600); err != nil {
				t.Fatal(err)
			}
			r := kvorum(t, "compat", "kafka-console-"+tool, "--bootstrap-server", broker, "--topic", topic, "--command-config", file,
				"--command-property", argument)
			if !strings.Contains(r.stderr, "[hidden]") || strings.Contains(r.stdout+r.stderr, "console-tool-secret") {
				t.Errorf("%s with %s: got %+v", tool, argument, r)
			}
		}
	}
}

// Compat tools print most errors themselves, in the format of Apache Kafka's tools.
func TestErrorFormatsHideResolvedValues(t *testing.T) {
	t.Setenv("WORD", "error-format-secret")
	_, err := configfile.ResolvedProperties("", map[string]string{
		"config.providers": "env", "config.providers.env.class": config.EnvironmentProvider, "ssl.truststore.location": "${env:WORD}",
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = os.ReadFile("error-format-secret")
	for i, text := range []string{advice.Message(err), java.Exception(err, nil), java.Message(err, nil), string(output.Preformat("%v", err))} {
		if !strings.HasPrefix(text, "open [hidden]:") {
			t.Errorf("format %d: got %q", i, text)
		}
	}
}
