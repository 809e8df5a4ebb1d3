package kubernetes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
	"kvorum/internal/bounded/readall"
)

// configureFlags holds the flags of `kvorum kubernetes configure`.
type configureFlags struct {
	api                                api
	pod, domain, node, rackLabel       string
	controllers                        int32
	controllerTemplate, brokerTemplate string
	service, bootstrapService          string
	external                           config.Endpoint
	ca, raftCA                         string
	names                              []string
	dir                                string
	maxWait                            time.Duration
	dryRun                             bool
}

// podConfig holds the settings that differ between the pods of a StatefulSet.
type podConfig struct {
	ID         int32  `json:"node_id"`
	Controller bool   `json:"controller"`
	Host       string `json:"host"`
	Rack       string `json:"rack,omitempty"`
	External   string `json:"external_address,omitempty"`
	// Names lists the host names and IP addresses at which clients reach the node.
	Names []string `json:"names"`
}

func configureCommand() *cobra.Command {
	var f configureFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "configure", Short: "Write the server.properties and certificates of a pod", Args: cobra.NoArgs,
		Long: "Write the server.properties and certificates of a StatefulSet pod. The pod's ordinal is its\n" +
			"node.id, and selects the template. In the template, %HOST% stands for the pod's DNS name and\n" +
			"%EXTERNAL% for its address outside Kubernetes. The command waits for a load balancer's address.\n\n" +
			"A CA directory contains tls.crt and tls.key. The certificates, listener.pem and raft.pem, are\n" +
			"valid until their CA expires, and are replaced whenever the pod is created. The truststores, ca.crt\n" +
			"and raft-ca.crt, have all certificates in tls.crt.",
		Example: "  kvorum kubernetes configure --pod kvorum-broker-100 --domain kvorum-nodes.kafka.svc \\\n" +
			"    --broker-template broker.properties --dir /mnt/shared/config --dry-run",
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, &out) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.pod, "pod", "", "name of the pod")
	flags.StringVar(&f.domain, "domain", "", "DNS name of the StatefulSet's headless service")
	flags.StringVar(&f.dir, "dir", "", "directory to write the files to")
	flags.Int32Var(&f.controllers, "controllers", 0, "pods with a lower ordinal are controllers")
	flags.StringVar(&f.controllerTemplate, "controller-template", "", "server.properties template `FILE` for a controller")
	flags.StringVar(&f.brokerTemplate, "broker-template", "", "server.properties template `FILE` for other pods")
	flags.StringVar(&f.node, "node", "", "name of the pod's Kubernetes node")
	flags.StringVar(&f.rackLabel, "rack-label", "", "label of the Kubernetes node to use as broker.rack")
	flags.StringVar(&f.service, "service", "", "the pod's LoadBalancer or NodePort service")
	flags.StringVar(&f.bootstrapService, "bootstrap-service", "", "another service that the certificate must be valid for")
	flags.StringVar(&f.external.Host, "external-host", "", "external host name (default: from --service)")
	flags.Uint16Var(&f.external.Port, "external-port", 0, "external port, if there is no --service")
	flags.StringVar(&f.ca, "ca", "", "`DIR` with the CA of the listeners")
	flags.StringVar(&f.raftCA, "raft-ca", "", "`DIR` with the CA of the Raft port")
	flags.StringSliceVar(&f.names, "names", nil, "additional names for the listener certificate")
	flags.DurationVar(&f.maxWait, "max-wait", 10*time.Minute, "maximum time to wait for the Kubernetes objects")
	for _, name := range []string{"pod", "domain", "dir"} {
		cli.Must(cmd.MarkFlagRequired(name))
	}
	cmd.MarkFlagsMutuallyExclusive("service", "external-port")
	f.api.addFlag(cmd)
	cli.AddDryRun(cmd, &f.dryRun)
	out.Add(cmd)
	return cmd
}

func (f *configureFlags) run(cmd *cobra.Command, out *output.Printer) error {
	id, err := nodeID(f.pod)
	switch {
	case err != nil:
		return exit.UsageError(fmt.Sprintf("invalid --pod %q: the name of a StatefulSet pod ends with its ordinal, as in kvorum-broker-0", f.pod))
	case f.node == "" && (f.rackLabel != "" || f.service != ""):
		return exit.UsageError("--rack-label and --service require --node")
	case f.service == "" && (f.external.Host == "") != (f.external.Port == 0):
		return exit.UsageError("without --service, specify both --external-host and --external-port, or neither")
	}
	p := &podConfig{ID: id, Controller: id < f.controllers, Host: f.pod + "." + f.domain}
	ctx, cancel := withMaxWait(cmd.Context(), f.maxWait)
	defer cancel()
	if err := retry(ctx, cmd, func() error { return f.discover(ctx, p) }); err != nil {
		return err
	}
	if f.rackLabel != "" && p.Rack == "" {
		output.Fprintf(cmd.ErrOrStderr(), "warning: the broker has no rack, because Kubernetes node %s has no label %s\n", f.node, f.rackLabel)
	}
	files, err := f.files(p)
	if err != nil {
		return err
	}
	if !f.dryRun {
		for name, content := range files {
			if err := os.WriteFile(filepath.Join(f.dir, name), content, 0o600); err != nil {
				return err
			}
		}
	}
	return out.Print(cmd, p, [][]string{
		{"NODE", "CONTROLLER", "RACK", "EXTERNAL ADDRESS", "NAMES"},
		{strconv.Itoa(int(p.ID)), strconv.FormatBool(p.Controller), output.OrDash(p.Rack), output.OrDash(p.External), strings.Join(p.Names, ",")},
	})
}

// discover sets the rack, the external address and the names of p.
func (f *configureFlags) discover(ctx context.Context, p *podConfig) (err error) {
	if f.rackLabel != "" {
		n, err := f.api.node(ctx, f.node)
		if err != nil {
			return err
		}
		p.Rack = n.Metadata.Labels[f.rackLabel]
	}
	p.Names = append([]string{p.Host}, f.names...)
	external := f.external
	if f.service != "" {
		if external, err = f.serviceEndpoint(ctx, f.service, external.Host); err != nil {
			return err
		}
	}
	if external.Host != "" {
		p.External, p.Names = external.String(), append(p.Names, external.Host)
	}
	if f.bootstrapService != "" {
		bootstrap, err := f.serviceEndpoint(ctx, f.bootstrapService, "")
		if err != nil {
			return err
		}
		p.Names = slices.Compact(append(p.Names, bootstrap.Host))
	}
	return nil
}

// files returns the contents of the pod's files by name.
func (f *configureFlags) files(p *podConfig) (map[string][]byte, error) {
	flag, path := "--broker-template", f.brokerTemplate
	if p.Controller {
		flag, path = "--controller-template", f.controllerTemplate
	}
	if path == "" {
		return nil, exit.UsageError(fmt.Sprintf("pod %s requires %s", f.pod, flag))
	}
	template, err := readall.File(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	files := map[string][]byte{"server.properties": []byte(p.properties(string(template)))}
	if f.ca != "" {
		if err := listenerStores.create(files, f.ca, p.Names); err != nil {
			return nil, err
		}
	}
	if f.raftCA != "" && p.Controller {
		if err := raftStores.create(files, f.raftCA, []string{p.Host}); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// properties fills in a server.properties template.
func (p *podConfig) properties(template string) string {
	text := strings.NewReplacer("%HOST%", p.Host, "%EXTERNAL%", p.External).Replace(template) + fmt.Sprintf("\nnode.id=%d\n", p.ID)
	if p.Rack != "" {
		text += "broker.rack=" + config.EscapeValue(p.Rack) + "\n"
	}
	return text
}
