package migrate

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"kvorum/admin/migrate"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
)

var errFinalized = errors.New("the migration is finalized, so there is nothing to verify: the controllers no longer write to ZooKeeper")

// connect is like load, for the commands that also query the brokers and controllers from the flags or the profile. The current profile may describe
// a different cluster than ZooKeeper, so unless a flag selects the profile, it applies only if the cluster IDs match.
func (f *migrateFlags) connect(cmd *cobra.Command) error {
	n := &f.nodes
	options, err := n.Resolve(cmd)
	if err != nil {
		return err
	}
	namesZooKeeper, namesCluster := f.ZooKeeper+f.config != "", n.Brokers+options.Brokers+options.Profile != ""
	// Scripts that use only --bootstrap-server and --bootstrap-controller rely on the default address of ZooKeeper.
	locate := !namesZooKeeper && (namesCluster || f.Bootstrap+f.Controllers == "")
	implicit := !namesCluster && f.Bootstrap+f.Controllers == ""
	if err := f.load(cmd); err != nil {
		return err
	}
	if implicit && namesZooKeeper && (f.commandConfig != "" || len(options.Security) > 0) {
		return nil // These credentials are for ZooKeeper's cluster, so they must not be sent to the profile's brokers.
	}
	n.Timeout, n.CommandConfig, n.Bootstrap, n.Brokers = f.Timeout, f.commandConfig, f.Controllers, cmp.Or(n.Brokers, f.Bootstrap)
	m, err := f.withNodes(cmd, locate)
	if err == nil && implicit && m.Bootstrap != "" {
		err = m.CheckCluster(cmd.Context())
	}
	switch {
	case err == nil:
		f.Migration = m
	case implicit && !errors.Is(err, errFinalized):
		output.Fprintln(cmd.ErrOrStderr(), "kvorum: not using the current profile:", output.Preformatted(advice.Message(err)))
	default:
		return err
	}
	return nil
}

// withNodes returns f.Migration with the addresses and credentials of the nodes. If locate is true, the nodes provide
// the address of ZooKeeper.
func (f *migrateFlags) withNodes(cmd *cobra.Command, locate bool) (migrate.Migration, error) {
	m := f.Migration
	w, err := f.nodes.Routes(cmd, "")
	if err != nil {
		return m, err
	}
	if m.Security, err = w.BrokerSecurity(); err != nil {
		return m, err
	}
	m.Bootstrap, m.Timeout = w.Bootstrap, w.Controllers.Timeout
	if m.Bootstrap+m.Controllers == "" {
		return m, nil
	}
	m.ControllerAccess = &w.Controllers
	if f.rejectFinalized {
		// If this request fails, the command's own requests report the cause.
		if p, _, err := migrate.Progress(cmd.Context(), w.Controllers); err == nil && p.Log == migrating.LogName(driver.PostMigration) {
			return m, errFinalized
		}
	}
	if locate {
		if m.ZooKeeper, err = m.LocateZooKeeper(cmd.Context()); err != nil {
			return m, fmt.Errorf("cannot find ZooKeeper; specify its address with --zookeeper HOST:PORT: %w", err)
		}
	}
	return m, nil
}
