package main

import (
	"cmp"
	"errors"
	"log/slog"
	"runtime/debug"

	"github.com/spf13/cobra"

	"kvorum/metadatalog/image"
)

// build describes this binary: its version, the commit that it was built from, and the Kafka release that it is compatible with.
type build struct {
	Version         string `json:"version"`
	Commit          string `json:"commit,omitempty"`
	CommitTime      string `json:"commit_time,omitempty"` // RFC 3339, UTC
	Modified        bool   `json:"modified"`              // the working tree had uncommitted changes
	Kafka           string `json:"kafka"`                 // the Apache Kafka release whose protocol is implemented
	MetadataVersion string `json:"metadata_version"`      // the highest supported metadata.version
	Go              string `json:"go"`
	Platform        string `json:"platform"`
}

// kafkaRelease is the latest Apache Kafka release whose requests and record formats are supported.
const kafkaRelease = "4.4.0"

// version is kvorum's version. Packages take their version from here, and CHANGELOG.md must have a section for it.
const version = "0.9.0"

// thisBuild describes the running binary. The commit is missing if the go command did not record it, as with `go run` or outside a clone.
func thisBuild() build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return describeBuild(info)
}

func describeBuild(info *debug.BuildInfo) build {
	b := build{Version: version, Go: info.GoVersion, Kafka: kafkaRelease, MetadataVersion: image.MaxMetadataVersion.String()}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	b.Commit, b.CommitTime, b.Modified = settings["vcs.revision"], settings["vcs.time"], settings["vcs.modified"] == "true"
	b.Platform = settings["GOOS"] + "/" + settings["GOARCH"]
	return b
}

func versionCommand() *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "version", Short: "Print the kvorum version and the Kafka release that it is compatible with", Args: cobra.NoArgs,
		Example: "  kvorum version\n  kvorum version -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			b := thisBuild()
			return out.print(cmd, b, [][]string{
				{"VERSION", "KAFKA", "METADATA VERSION", "GO", "PLATFORM"},
				{b.Version, b.Kafka, b.MetadataVersion, b.Go, b.Platform},
			})
		},
	}
	out.add(cmd)
	return cmd
}

// line returns the one-line form for scripts and bug reports.
func (b build) line() string { return "kvorum " + b.Version + " (Kafka " + b.Kafka + ")" }

// log records which build is starting, so that a node's log identifies the code that wrote it.
func (b build) log(logger *slog.Logger) {
	logger.Info("starting kvorum", "version", b.Version, "commit", cmp.Or(b.Commit, "unknown"), "kafka", b.Kafka)
}

// errAnswered stops a command successfully before it runs, because a flag such as --version has already produced the output.
var errAnswered = errors.New("a flag has handled the command")

// addVersionFlag adds --version, which prints one line and needs no other flag. Cobra's own flag uses a template. Templates look up methods by name,
// which makes the linker keep every exported method and grows the binary by a sixth.
func addVersionFlag(cmd *cobra.Command, line string) {
	requested := cmd.Flags().BoolP("version", "v", false, "version for "+cmd.Name())
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if !*requested {
			return nil
		}
		if _, err := fprintln(cmd.OutOrStdout(), line); err != nil {
			return err
		}
		return errAnswered
	}
}
