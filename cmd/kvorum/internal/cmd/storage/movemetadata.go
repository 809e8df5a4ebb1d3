package storage

import (
	"cmp"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/output"
)

func moveMetadataCommand() *cobra.Command {
	var configFile string
	var dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "move-metadata -c server.properties", Short: "Move the metadata log of a stopped node to metadata.log.dir", Args: cobra.NoArgs,
		Long: "Move the metadata log from one of log.dirs to its own directory. Stop the node, set metadata.log.dir\n" +
			"to an empty directory, and run the command as the user that runs the node. The command formats that\n" +
			"directory. It is safe to interrupt the command and run it again.",
		Example: "  kvorum storage move-metadata -c server.properties --dry-run\n  kvorum storage move-metadata -c server.properties",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := configfile.ReadNodeToFormat(env.Of(cmd), configFile)
			if err != nil {
				return err
			}
			move := storage.MoveMetadata{LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir, Controller: cfg.Controller, DryRun: dryRun}
			p := output.NewProgress(cmd)
			p.Update("moving the metadata log")
			r, err := move.Run()
			p.End()
			if err != nil {
				return err
			}
			result := "moved"
			if r.From == "" {
				result = "already in place"
			} else if r.DryRun {
				result = "would be moved"
			}
			return out.Print(cmd, r, [][]string{{"FROM", "TO", "RESULT"}, {cmp.Or(r.From, "-"), r.To, result}})
		},
	}
	cmd.Flags().StringVarP(&configFile, "config", "c", "", "the node's server.properties; optional if the node is configured by environment variables")
	cli.AddDryRun(cmd, &dryRun)
	out.Add(cmd)
	return cmd
}
