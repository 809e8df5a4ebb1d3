package controller

import (
	"testing"

	"kvorum/config"
	"kvorum/metadatalog/image"
)

func TestPlaceholderIsRejectedUnlessABrokerForwardedIt(t *testing.T) {
	declared := config.Properties{{Name: "config.providers", Value: "env"}, {Name: "config.providers.env.class", Value: config.EnvironmentProvider}}
	_, resolver, err := declared.Resolve(func(string, map[string]string) (config.Provider, error) {
		return func(_, _ string) (string, error) {
			t.Error("a decision called a config provider, which can block the event loop")
			return "1", nil
		}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	change := &configChange{resource: image.Resource{Type: image.ResourceBroker}, write: map[string]*string{"log.retention.ms": new("${env:RETENTION}")}}
	for _, forwarded := range []bool{false, true} {
		in := Input{Image: image.Empty(), Settings: &Settings{Resolver: resolver}, Caller: Caller{Forwarded: forwarded}}
		if err := checkConfigChange(in, in.guardrails(), change); (err == nil) != forwarded {
			t.Errorf("forwarded %v: %v", forwarded, err)
		}
	}
}
