package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/output"
)

// ErrVersionPrinted stops a command successfully before it runs, because --version has already produced the output.
var ErrVersionPrinted = errors.New("the version was printed")

// AddVersionFlag adds --version, which prints line and needs no other flag.
//
// Cobra's own flag can print this format only through text/template. That package looks up methods by name, which makes the linker keep every
// exported method and adds several MiB to the RSS of every node.
func AddVersionFlag(cmd *cobra.Command, line string) {
	requested := cmd.Flags().BoolP("version", "v", false, "version for "+cmd.Name())
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if !*requested {
			return nil
		}
		if _, err := output.Fprintln(cmd.OutOrStdout(), line); err != nil {
			return err
		}
		return ErrVersionPrinted
	}
}
