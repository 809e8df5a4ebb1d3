// Package profile implements `kvorum profile`, which edits the connection settings in package profiles.
package profile

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/profiles"
)

// Command returns the `kvorum profile` command.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "profile", Short: "Manage connection profiles",
		Long: "Manage connection profiles. A profile stores the broker and controller addresses of a cluster.\n\n" +
			"Commands use the profile from --profile, then $" + profiles.Variable + ", then the current profile. --brokers\n" +
			"overrides all of them. Profiles are stored in kvorum/profiles.yaml in the user's configuration\ndirectory.",
		Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
	}
	cmd.AddCommand(createCommand(), listCommand(), useCommand(), deleteCommand(), printCommand())
	return cmd
}

// changeProfile completes a command that changes the profile named by its argument. The file is written only if change succeeds.
func changeProfile(cmd *cobra.Command, would, done string, change func(all *profiles.File, name string) error) *cobra.Command {
	var dryRun bool
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		all, err := profiles.Read(env.Of(cmd))
		if err != nil {
			return err
		}
		if err := change(all, args[0]); err != nil {
			return err
		}
		text := would
		if !dryRun {
			if text, err = done, all.Write(); err != nil {
				return err
			}
		}
		output.Record(cmd, output.Result{Name: args[0], Action: cmd.Name(), DryRun: dryRun})
		output.Fprintf(cmd.OutOrStdout(), "profile %s %s\n", args[0], text)
		return nil
	}
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func createCommand() *cobra.Command {
	var p profiles.Profile
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create or replace a profile and make it the current profile", Args: cobra.ExactArgs(1),
		Example: "  kvorum profile create prod --brokers broker1:9092,broker2:9092 --controllers controller1:9093",
	}
	changeProfile(cmd, "would be saved and become the current profile", "is now the current profile", func(all *profiles.File, name string) (err error) {
		for _, file := range []*string{&p.CommandConfig, &p.ControllerConfig} {
			if *file == "" {
				continue
			}
			if *file, err = filepath.Abs(*file); err == nil {
				_, err = configfile.ReadProperties(*file) // placeholders are resolved when the profile is used
			}
			if err != nil {
				return err
			}
		}
		all.Profiles[name], all.Current = p, name
		return nil
	})
	cmd.Flags().StringSliceVarP(&p.Brokers, "brokers", "b", nil, "comma-separated broker addresses (HOST:PORT)")
	cmd.Flags().StringSliceVar(&p.Controllers, "controllers", nil,
		"comma-separated controller addresses, as HOST:PORT (default: reach the controllers through the brokers)")
	cmd.Flags().StringSliceVar(&p.Metrics, "metrics", nil,
		"comma-separated kvorum.metrics.listener addresses of the nodes, as HOST:PORT or https://HOST:PORT, for \"cluster info\" and \"cluster health\"")
	cmd.Flags().StringVar(&p.CommandConfig, "command-config", "", "client properties file for the brokers (security.protocol, ssl.*, sasl.*)")
	cmd.Flags().StringVar(&p.ControllerConfig, "controller-config", "", "client properties file for the controllers, if they require TLS or SASL")
	cli.Must(cmd.MarkFlagRequired("brokers"))
	return cmd
}

func listCommand() *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list", Short: "List profiles", Args: cobra.NoArgs,
		Example: "  kvorum profile list\n  kvorum profile list -o yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := profiles.Read(env.Of(cmd))
			if err != nil {
				return err
			}
			rows := [][]string{{"NAME", "CURRENT", "BROKERS", "CONTROLLERS", "METRICS"}}
			for _, name := range slices.Sorted(maps.Keys(all.Profiles)) {
				inUse, p := "", all.Profiles[name]
				if name == all.Current {
					inUse = "yes"
				}
				rows = append(rows, []string{name, output.OrDash(inUse), strings.Join(p.Brokers, ","), output.OrDash(strings.Join(p.Controllers, ",")),
					output.OrDash(strings.Join(p.Metrics, ","))})
			}
			return out.Print(cmd, all, rows)
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func useCommand() *cobra.Command {
	return changeProfile(&cobra.Command{
		Use: "use NAME", Short: "Set the current profile", Args: cobra.ExactArgs(1),
		Example: "  kvorum profile use prod",
	}, "would become the current profile", "is now the current profile", (*profiles.File).Use)
}

func deleteCommand() *cobra.Command {
	return changeProfile(&cobra.Command{
		Use: "delete NAME", Short: "Delete a profile without affecting its cluster", Args: cobra.ExactArgs(1),
		Example: "  kvorum profile delete staging",
	}, "would be deleted", "deleted", (*profiles.File).Delete)
}

func printCommand() *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "print [NAME]", Short: "Show a profile, by default the current one", Args: cobra.MaximumNArgs(1),
		Example: "  kvorum profile print\n  kvorum profile print prod -o yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := profiles.Read(env.Of(cmd))
			if err != nil {
				return err
			}
			name, p, err := all.Select(strings.Join(args, ""))
			if err != nil {
				return err
			}
			if name == "" {
				return errors.New("no current profile, so commands connect to " + connect.DefaultBrokers +
					"; create one with `kvorum profile create NAME --brokers HOST:PORT`")
			}
			return out.Print(cmd, p, [][]string{{"NAME", "BROKERS", "CONTROLLERS", "METRICS"},
				{name, strings.Join(p.Brokers, ","), output.OrDash(strings.Join(p.Controllers, ",")), output.OrDash(strings.Join(p.Metrics, ","))}})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}
