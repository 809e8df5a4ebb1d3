package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/profiles"
	"kvorum/config"
	"kvorum/security/login"
)

// sourceFlags select the source cluster and the credentials for it. The destination's credentials are never used for the source.
type sourceFlags struct {
	brokers       []string
	file, profile string
}

var sourceFlagNames = []string{"source", "source-config", "source-profile"}

// add adds the flags. addressDefault describes the default of --source.
func (f *sourceFlags) add(cmd *cobra.Command, addressDefault string) {
	cmd.Flags().StringSliceVar(&f.brokers, "source", nil, "comma-separated bootstrap brokers of the source, as HOST:PORT (default: "+addressDefault+")")
	cmd.Flags().StringVar(&f.file, "source-config", "", "client properties file for the source (security.protocol, ssl.*, sasl.*)")
	cmd.Flags().StringVar(&f.profile, "source-profile", "", "profile with the addresses and the client properties file of the source")
}

// addForClient adds the flags to a command that connects to the source itself.
func (f *sourceFlags) addForClient(cmd *cobra.Command) {
	f.add(cmd, "from --source-profile, or the mirror's")
}

func (*sourceFlags) given(cmd *cobra.Command) bool {
	return slices.ContainsFunc(sourceFlagNames, cmd.Flags().Changed)
}

// resolve returns the addresses and the path of the client properties file. Either may be empty.
func (f *sourceFlags) resolve(cmd *cobra.Command) (brokers []string, file string, _ error) {
	if err := rejectEmpty(cmd, sourceFlagNames...); err != nil {
		return nil, "", err
	}
	if f.profile == "" {
		return f.brokers, f.file, nil
	}
	p, err := profiles.Load(env.Of(cmd), f.profile)
	if brokers = f.brokers; len(brokers) == 0 {
		brokers = p.Brokers
	}
	return brokers, cmp.Or(f.file, p.CommandConfig), err
}

// rejectEmpty fails for a flag with an empty value, which usually comes from an unset shell variable. Ignoring the flag could select plaintext.
func rejectEmpty(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if flag := cmd.Flag(name); flag.Changed && (flag.Value.String() == "" || flag.Value.String() == "[]") {
			return exit.UsageError("--" + name + " must not be empty")
		}
	}
	return nil
}

// connect connects the command to the source of a mirror. The caller must close the client.
func (f *sourceFlags) connect(ctx context.Context, cmd *cobra.Command, flags *connect.BrokerFlags, m *mirrors.Mirror) (*admin.Cluster, error) {
	brokers, file, err := f.resolve(cmd)
	if err != nil {
		return nil, err
	}
	security, err := connect.SecurityOptions{}.Settings(cmd, file)
	if err != nil {
		return nil, err
	}
	// Another principal may have chosen the mirror's addresses.
	if mechanism := security.SASL(); login.IsIAM(mechanism) && mechanism.Name() == config.OAuthBearer && len(brokers) == 0 {
		return nil, errors.New("an IAM token for OAUTHBEARER is valid for every MSK cluster in the region, so the command sends it only to a source that " +
			"you specify; add --source or --source-profile")
	}
	source, err := m.ConnectSource(ctx, admin.Access{Brokers: brokers, Timeout: flags.Timeout, Security: security})
	switch {
	case err != nil && file == "" && !errors.Is(err, mirrors.ErrWrongCluster):
		return nil, fmt.Errorf("connect to the source: %w; the command cannot use the mirror's stored credentials, so add --source-config or "+
			"--source-profile if the source requires TLS or SASL", err)
	case err != nil:
		return nil, fmt.Errorf("connect to the source: %w", err)
	}
	return source, nil
}
