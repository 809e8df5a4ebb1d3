package controller

import (
	"testing"

	"kvorum/metadatalog/image"
)

func TestUnresolvablePlaceholderIsRejectedUnlessABrokerForwardedIt(t *testing.T) {
	change := &configChange{resource: image.Resource{Type: image.ResourceBroker}, write: map[string]*string{"log.retention.ms": new("${env:RETENTION}")}}
	for _, forwarded := range []bool{false, true} {
		in := Input{Image: image.Empty(), Settings: &Settings{}, Caller: Caller{Forwarded: forwarded}}
		if err := checkConfigChange(in, change); (err == nil) != forwarded {
			t.Errorf("forwarded %v: %v", forwarded, err)
		}
	}
}
