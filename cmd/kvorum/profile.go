package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

// profileVariable is the environment variable that selects a profile.
const profileVariable = "KVORUM_PROFILE"

// profile holds the connection settings of one cluster.
type profile struct {
	Brokers     []string `json:"brokers,omitempty" yaml:"brokers,omitempty"`
	Controllers []string `json:"controllers,omitempty" yaml:"controllers,omitempty"`
	Metrics     []string `json:"metrics,omitempty" yaml:"metrics,omitempty"`
	// CommandConfig is the absolute path of the client properties file for the brokers.
	CommandConfig string `json:"command_config,omitempty" yaml:"command_config,omitempty"`
	// ControllerConfig is the absolute path of the client properties file for the controllers.
	ControllerConfig string `json:"controller_config,omitempty" yaml:"controller_config,omitempty"`
}

// profiles is the content of profiles.yaml in the user's configuration directory.
type profiles struct {
	Current  string             `json:"current,omitempty" yaml:"current,omitempty"`
	Profiles map[string]profile `json:"profiles" yaml:"profiles"`
}

func profilesFile() (string, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find the user's configuration directory: %w", err)
	}
	return filepath.Join(dir, "kvorum", "profiles.yaml"), nil
}

// readProfiles reads profiles.yaml. It returns no profiles if the file does not exist, or if there is no configuration directory, because services
// and containers often have no $HOME.
func readProfiles() (*profiles, error) {
	p := &profiles{Profiles: map[string]profile{}}
	path, err := profilesFile()
	if err != nil {
		return p, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err == nil {
		err = yaml.Unmarshal(text, p)
	}
	if invalid, ok := errors.AsType[*yaml.TypeError](err); ok { // The library's message has several lines and names Go types.
		problem := invalid.Errors[0]
		if line, _, ok := strings.Cut(problem, "cannot unmarshal"); ok {
			problem = line + "wrong type of value: a profile is a mapping, and its brokers, controllers and metrics are lists"
		}
		err = errors.New(problem)
	}
	if err != nil {
		return nil, fmt.Errorf("read the profiles in %s: %w", path, err)
	}
	if p.Profiles == nil {
		p.Profiles = map[string]profile{}
	}
	return p, nil
}

// write replaces the file atomically, so that a concurrent command never reads a partial file. It does not fsync, so the old file may reappear after
// a power loss.
func (p *profiles) write() error {
	path, err := profilesFile()
	if err != nil {
		return err
	}
	text, err := yaml.Marshal(p)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	next := path + ".new"
	if err := os.WriteFile(next, text, 0o600); err != nil {
		return fmt.Errorf("write the profiles: %w", err)
	}
	if err := os.Rename(next, path); err != nil {
		return fmt.Errorf("write the profiles: %w", err)
	}
	return nil
}

// named returns the profile with the given name, which must exist.
func (p *profiles) named(name string) (profile, error) {
	found, ok := p.Profiles[name]
	if !ok {
		return profile{}, fmt.Errorf("profile %q not found: list the profiles with `kvorum profile list`", name)
	}
	return found, nil
}

// chosen returns the profile that a command uses: the named profile, or the one in the environment variable, or the current profile. It returns an
// empty profile if none is selected.
func (p *profiles) chosen(name string) (string, profile, error) {
	for _, n := range []string{name, os.Getenv(profileVariable), p.Current} {
		if n != "" {
			found, err := p.named(n)
			return n, found, err
		}
	}
	return "", profile{}, nil
}

func chosenProfile(name string) (profile, error) {
	p, err := readProfiles()
	if err != nil {
		return profile{}, err
	}
	_, found, err := p.chosen(name)
	return found, err
}

func profileCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "profile", Short: "Manage connection profiles",
		Long: "Manage connection profiles. A profile stores the broker and controller addresses of a cluster.\n\n" +
			"Commands use the profile from --profile, then $" + profileVariable + ", then the current profile. --brokers\n" +
			"overrides all of them. Profiles are stored in kvorum/profiles.yaml in the user's configuration\ndirectory.",
		Args: cobra.NoArgs, RunE: needSubcommand,
	}
	cmd.AddCommand(profileCreate(), profileList(), profileUse(), profileDelete(), profilePrint())
	return cmd
}

// changeProfile returns the RunE function of a command that changes the profile named by its argument. The file is written only if change succeeds.
func changeProfile(done string, change func(all *profiles, name string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		all, err := readProfiles()
		if err != nil {
			return err
		}
		if err := change(all, args[0]); err != nil {
			return err
		}
		if err := all.write(); err != nil {
			return err
		}
		fprintf(cmd.OutOrStdout(), "profile %s %s\n", args[0], done)
		return nil
	}
}

func profileCreate() *cobra.Command {
	var p profile
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create or replace a profile and make it the current profile", Args: cobra.ExactArgs(1),
		Example: "  kvorum profile create prod --brokers broker1:9092,broker2:9092 --controllers controller1:9093",
		RunE: changeProfile("is now the current profile", func(all *profiles, name string) (err error) {
			for _, file := range []*string{&p.CommandConfig, &p.ControllerConfig} {
				if *file == "" {
					continue
				}
				if *file, err = filepath.Abs(*file); err == nil {
					_, err = readProperties(*file) // placeholders are resolved when the profile is used
				}
				if err != nil {
					return err
				}
			}
			all.Profiles[name], all.Current = p, name
			return nil
		}),
	}
	cmd.Flags().StringSliceVarP(&p.Brokers, "brokers", "b", nil, "comma-separated broker addresses (HOST:PORT)")
	cmd.Flags().StringSliceVar(&p.Controllers, "controllers", nil,
		"comma-separated controller addresses, as HOST:PORT (default: reach the controllers through the brokers)")
	cmd.Flags().StringSliceVar(&p.Metrics, "metrics", nil,
		"comma-separated kvorum.metrics.listener addresses of the nodes, as HOST:PORT or https://HOST:PORT, for \"cluster info\" and \"cluster health\"")
	cmd.Flags().StringVar(&p.CommandConfig, "command-config", "", "client properties file for the brokers (security.protocol, ssl.*, sasl.*)")
	cmd.Flags().StringVar(&p.ControllerConfig, "controller-config", "", "client properties file for the controllers, if they require TLS or SASL")
	must(cmd.MarkFlagRequired("brokers"))
	return cmd
}

func profileList() *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "list", Short: "List profiles", Args: cobra.NoArgs,
		Example: "  kvorum profile list\n  kvorum profile list -o yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := readProfiles()
			if err != nil {
				return err
			}
			rows := [][]string{{"NAME", "CURRENT", "BROKERS", "CONTROLLERS", "METRICS"}}
			for _, name := range slices.Sorted(maps.Keys(all.Profiles)) {
				inUse, p := "", all.Profiles[name]
				if name == all.Current {
					inUse = "yes"
				}
				rows = append(rows, []string{name, orDash(inUse), strings.Join(p.Brokers, ","), orDash(strings.Join(p.Controllers, ",")),
					orDash(strings.Join(p.Metrics, ","))})
			}
			return out.print(cmd, all, rows)
		},
	}
	out.add(cmd)
	return cmd
}

func profileUse() *cobra.Command {
	return &cobra.Command{
		Use: "use NAME", Short: "Set the current profile", Args: cobra.ExactArgs(1),
		Example: "  kvorum profile use prod",
		RunE:    changeProfile("is now the current profile", (*profiles).use),
	}
}

func (p *profiles) use(name string) error {
	_, err := p.named(name)
	p.Current = name
	return err
}

func profileDelete() *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a profile without affecting its cluster", Args: cobra.ExactArgs(1),
		Example: "  kvorum profile delete staging",
		RunE:    changeProfile("deleted", (*profiles).delete),
	}
}

func (p *profiles) delete(name string) error {
	_, err := p.named(name)
	delete(p.Profiles, name)
	if p.Current == name {
		p.Current = ""
	}
	return err
}

func profilePrint() *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "print [NAME]", Short: "Show a profile, by default the current one", Args: cobra.MaximumNArgs(1),
		Example: "  kvorum profile print\n  kvorum profile print prod -o yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := readProfiles()
			if err != nil {
				return err
			}
			name, p, err := all.chosen(strings.Join(args, ""))
			if err != nil {
				return err
			}
			if name == "" {
				return errors.New("no current profile, so commands connect to " + defaultBrokers + "; create one with `kvorum profile create NAME --brokers HOST:PORT`")
			}
			return out.print(cmd, p, [][]string{{"NAME", "BROKERS", "CONTROLLERS", "METRICS"},
				{name, strings.Join(p.Brokers, ","), orDash(strings.Join(p.Controllers, ",")), orDash(strings.Join(p.Metrics, ","))}})
		},
	}
	out.add(cmd)
	return cmd
}
