package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft"
)

// Controllers that have all lost their volumes cannot tell that from a first start, so Kubernetes records that the quorum has formed. After that, an empty
// controller is formatted only while a quorum responds. A new quorum needs every controller, and the last one to lose its volume finds no quorum.

// formedAnnotation is the record, on the ConfigMap with the cluster ID. That ConfigMap is retained and deleted together with the volumes. The chart does
// not render the annotation, so upgrades and rollbacks leave it unchanged.
const formedAnnotation = "kvorum/quorum-formed"

func addIdentityFlag(cmd *cobra.Command, name *string) {
	cmd.Flags().StringVar(name, "identity", "", "name of the ConfigMap that records that the quorum has formed")
}

func (a *api) quorumFormed(ctx context.Context, identity string) (bool, error) {
	object, err := a.configMap(ctx, identity)
	_, formed := object.Metadata.Annotations[formedAnnotation]
	return formed, err
}

func (a *api) recordQuorumFormed(ctx context.Context, identity string) error {
	patch := map[string]any{"metadata": map[string]any{"annotations": map[string]string{formedAnnotation: time.Now().UTC().Format(time.RFC3339)}}}
	path := "/api/v1/namespaces/%/configmaps/" + url.PathEscape(identity)
	if err := a.do(ctx, request{http.MethodPatch, path, "application/merge-patch+json", patch}, &struct{}{}); err != nil {
		return fmt.Errorf("record in ConfigMap %s that the quorum has formed: %w", identity, err)
	}
	return nil
}

// awaitQuorumFlags holds the flags of `kvorum kubernetes await-quorum`.
type awaitQuorumFlags struct {
	api      api
	node     localNode
	identity string
	out      output.Printer
}

// startPermit is the result of `await-quorum`.
type startPermit struct {
	Node   int32  `json:"node"`
	Reason string `json:"reason"`
}

func awaitQuorumCommand() *cobra.Command {
	var f awaitQuorumFlags
	cmd := &cobra.Command{
		Use: "await-quorum", Short: "Keep a controller on an empty volume from forming a second quorum", Args: cobra.NoArgs,
		Long: "Wait until the local node can be formatted without forming a second quorum. This is an init\n" +
			"container of the chart's controller pods. A controller on an empty volume waits until the quorum\n" +
			"responds, unless the ConfigMap shows that no quorum has formed yet. It also waits while it cannot\n" +
			"read the ConfigMap. Any other node continues immediately.",
		Example: "  kvorum kubernetes await-quorum --as-node --identity kvorum-identity",
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.node.addFlags(cmd)
	addIdentityFlag(cmd, &f.identity)
	cli.Must(cmd.MarkFlagRequired("identity"))
	f.api.addFlag(cmd)
	f.out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func (f *awaitQuorumFlags) run(cmd *cobra.Command) (err error) {
	if f.node.cfg, err = connect.LocalNode(cmd); err != nil {
		return err
	}
	// The volume is examined only once. A recovery imports the metadata from this container, and would be killed if the command exited first.
	empty, err := isEmptyController(f.node.cfg)
	if err != nil {
		return err
	}
	permit := startPermit{Node: f.node.id(), Reason: "the node is not a controller on an empty volume"}
	if empty {
		err = retry(cmd.Context(), cmd, func() (err error) {
			permit.Reason, err = f.mayFormat(cmd)
			return err
		})
		if err != nil {
			return err
		}
	}
	return f.out.Print(cmd, permit, [][]string{{"NODE", "MAY START BECAUSE"}, {strconv.Itoa(int(permit.Node)), permit.Reason}})
}

// mayFormat returns the reason why the empty controller may be formatted, or an error that describes what it waits for.
func (f *awaitQuorumFlags) mayFormat(cmd *cobra.Command) (string, error) {
	formed, err := f.api.quorumFormed(cmd.Context(), f.identity)
	switch {
	case err != nil:
		return "", fmt.Errorf("controller %d has an empty volume, and cannot check whether the cluster already exists: %w", f.node.id(), err)
	case !formed:
		return "no quorum has formed yet", nil
	}
	if _, err := f.node.describeControllers(cmd); err != nil {
		return "", fmt.Errorf("controller %d has an empty volume, but the cluster already exists and its quorum does not respond; start the other "+
			"controllers, or recover the quorum if a majority has lost its volumes (docs/operate/kubernetes-maintenance.md, \"Lost volume\"): %w", f.node.id(), err)
	}
	return "the quorum is running, so the controller rejoins it", nil
}

// isEmptyController reports whether formatting would make the node a new controller. The server reports and repairs a corrupt directory itself.
func isEmptyController(cfg *config.Node) (bool, error) {
	dir := filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir)
	if _, err := nodedir.ReadIdentity(dir); !cfg.Controller || !errors.Is(err, nodedir.ErrNotFormatted) {
		return false, nil
	}
	member, err := raft.HasMembership(dir)
	return !member, err
}
