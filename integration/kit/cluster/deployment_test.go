//go:build processes

package cluster

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDeploymentsServeClientsAndCommands(t *testing.T) {
	for name, d := range map[string]*Deployment{
		"reference":     FormatReference(t.Context(), t, Binary(t), nil),
		"six processes": FormatSixProcesses(t.Context(), t, Binary(t)),
	} {
		d.Start(t.Context())
		if err := d.NewClient(kgo.DefaultProduceTopic(Topic)).ProduceSync(t.Context(), kgo.StringRecord("hello")).FirstErr(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if out := d.Must(t.Context(), "kvorum topic consume "+Topic+" -o :end"); !strings.Contains(out, "hello") {
			t.Errorf("%s: the record is missing from the output:\n%s", name, out)
		}
		d.On(d.Brokers[0]).Must(t.Context(), "./kvorum storage info -c server.properties")
	}
}
