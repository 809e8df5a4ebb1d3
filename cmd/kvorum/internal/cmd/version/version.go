// Package version implements `kvorum version`, which describes this build.
package version

import (
	"cmp"
	"log/slog"
	"runtime/debug"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/metadatalog/image"
)

// Build describes this binary: its version, the commit that it was built from, and the Kafka release that it is compatible with.
type Build struct {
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

// Number is kvorum's version. Packages take their version from here, and CHANGELOG.md must have a section for it.
const Number = "0.11.0"

// Current describes the running binary. The commit is missing if the go command did not record it, as with `go run` or outside a clone.
func Current() Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return describeBuild(info)
}

func describeBuild(info *debug.BuildInfo) Build {
	b := Build{Version: Number, Go: info.GoVersion, Kafka: kafkaRelease, MetadataVersion: image.MaxMetadataVersion.String()}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	b.Commit, b.CommitTime, b.Modified = settings["vcs.revision"], settings["vcs.time"], settings["vcs.modified"] == "true"
	b.Platform = settings["GOOS"] + "/" + settings["GOARCH"]
	return b
}

// Command returns the `kvorum version` command.
func Command() *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "version", Short: "Print the kvorum version and the Kafka release that it is compatible with", Args: cobra.NoArgs,
		Example: "  kvorum version\n  kvorum version -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			b := Current()
			return out.Print(cmd, b, [][]string{
				{"VERSION", "KAFKA", "METADATA VERSION", "GO", "PLATFORM"},
				{b.Version, b.Kafka, b.MetadataVersion, b.Go, b.Platform},
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// Line returns the one-line form for scripts and bug reports.
func (b Build) Line() string { return "kvorum " + b.Version + " (Kafka " + b.Kafka + ")" }

// Log records which build is starting, so that a node's log identifies the code that wrote it.
func (b Build) Log(logger *slog.Logger) {
	logger.Info("starting kvorum", "version", b.Version, "commit", cmp.Or(b.Commit, "unknown"), "kafka", b.Kafka)
}
