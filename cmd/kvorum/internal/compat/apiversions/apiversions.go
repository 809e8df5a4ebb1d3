// Package apiversions implements kafka-broker-api-versions for `kvorum compat`.
package apiversions

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/output"
)

// apiVersionsTool implements kafka-broker-api-versions.sh (BrokerApiVersionsCommand).
type apiVersionsTool struct{ tool.Base }

// Command returns the `kvorum compat kafka-broker-api-versions` command.
func Command() *cobra.Command {
	var t apiVersionsTool
	return t.Command("kafka-broker-api-versions", "Show the API versions that each broker supports (kafka-broker-api-versions.sh)",
		"kvorum cluster info",
		"  kvorum compat kafka-broker-api-versions --bootstrap-server 127.0.0.1:9092", t.run)
}

func (t *apiVersionsTool) run(ctx context.Context, _ *cobra.Command) error {
	brokers, err := t.Admin.ListBrokers(ctx)
	if err != nil {
		return err
	}
	for _, b := range brokers {
		rack := "null"
		if b.Rack != nil {
			rack = *b.Rack
		}
		output.Fprintf(t.Out, "%s (id: %d rack: %s isFenced: false) -> ", net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), b.NodeID, rack)
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "kvorum-compat", tool.Version
		resp, err := req.RequestWith(ctx, t.Client.Broker(int(b.NodeID)))
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			output.Fprintf(t.Out, "ERROR: %v\n", err)
			continue
		}
		output.Fprintln(t.Out, output.Preformatted(usableVersions(resp)))
	}
	return nil
}

// usableVersions returns one line for each client API and for each additional API that the broker supports (NodeApiVersions.toString).
func usableVersions(served *kmsg.ApiVersionsResponse) string {
	lines := map[int16]string{}
	for _, c := range clientAPIs {
		lines[c.key] = fmt.Sprintf("%s(%d): UNSUPPORTED", c.name, c.key)
	}
	for _, k := range served.ApiKeys {
		span := strconv.Itoa(int(k.MinVersion))
		if k.MaxVersion != k.MinVersion {
			span += " to " + strconv.Itoa(int(k.MaxVersion))
		}
		i := slices.IndexFunc(clientAPIs, func(c clientAPI) bool { return c.key == k.ApiKey })
		if i < 0 {
			lines[k.ApiKey] = fmt.Sprintf("UNKNOWN(%d): %s", k.ApiKey, span)
			continue
		}
		c := clientAPIs[i]
		usable := fmt.Sprintf("usable: %d", min(c.latest, k.MaxVersion))
		switch {
		case c.latest < k.MinVersion:
			usable = "unusable: node too new"
		case k.MaxVersion < c.oldest:
			usable = "unusable: node too old"
		}
		lines[k.ApiKey] = fmt.Sprintf("%s(%d): %s [%s]", c.name, c.key, span, usable)
	}
	var text []string
	for _, key := range slices.Sorted(maps.Keys(lines)) {
		text = append(text, lines[key])
	}
	return "(\n\t" + strings.Join(text, ",\n\t") + "\n)"
}
