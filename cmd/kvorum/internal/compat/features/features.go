// Package features implements kafka-features for `kvorum compat`.
package features

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/features"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/metadatalog/image"
)

// featuresTool implements kafka-features.sh (FeatureCommand).
type featuresTool struct {
	to                tool.Endpoints
	node              int32
	metadata, release string
	features          []string
	unsafe, dryRun    bool
}

// Command returns the `kvorum compat kafka-features` command.
func Command() *cobra.Command {
	var t featuresTool
	const name = "kafka-features"
	cmd := &cobra.Command{
		Use: name, Short: "Manage feature levels (" + name + ".sh)", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Example: "  kvorum compat kafka-features --bootstrap-server 127.0.0.1:9092 describe",
	}
	flags := cmd.PersistentFlags()
	flags.StringVar(&t.to.Server, "bootstrap-server", "", "comma-separated broker addresses (HOST:PORT)")
	flags.StringVar(&t.to.Controller, "bootstrap-controller", "", "comma-separated controller addresses (HOST:PORT)")
	flags.StringVar(&t.to.CommandConfig, "command-config", "", tool.CommandConfigUsage)
	cli.AddVersionFlag(cmd, tool.Version)
	cmd.SetFlagErrorFunc(tool.FlagError(name, "kvorum cluster features"))
	describe := t.command("describe", "Describe feature levels", t.describe)
	describe.Flags().Int32Var(&t.node, "node-id", features.AnyNode, "ID of the node to query")
	upgrade, downgrade := t.change("upgrade", "Raise feature levels"), t.change("downgrade", "Lower feature levels")
	disable := t.change("disable", "Disable features")
	mapping := t.command("version-mapping", "Print the default feature levels of a release", t.versionMapping)
	needs := t.command("feature-dependencies", "Print the dependencies of a feature level", t.dependencies)
	for _, c := range []*cobra.Command{upgrade, downgrade, mapping} {
		c.Flags().StringVar(&t.release, "release-version", "", "release version, such as 4.4 or 4.4-IV2")
	}
	for _, c := range []*cobra.Command{upgrade, downgrade} {
		c.Flags().StringVar(&t.metadata, "metadata", "", "release version for metadata.version only (deprecated)")
	}
	for _, c := range []*cobra.Command{upgrade, downgrade, disable, needs} {
		c.Flags().StringArrayVar(&t.features, "feature", nil, "feature and level as FEATURE=LEVEL; for disable, only FEATURE")
	}
	for _, c := range []*cobra.Command{downgrade, disable} {
		c.Flags().BoolVar(&t.unsafe, "unsafe", false, "downgrade even if metadata would be lost")
	}
	cli.Must(needs.MarkFlagRequired("feature"))
	cmd.AddCommand(describe, upgrade, downgrade, disable, mapping, needs)
	return cmd
}

func (t *featuresTool) command(name, short string, run func(context.Context, *cobra.Command) error) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short, Args: cobra.NoArgs, Example: "  kvorum compat kafka-features " + name + " --help",
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), tool.Timeout)
			defer cancel()
			return run(ctx, cmd)
		},
	}
}

// apacheError returns an error whose message copies the Apache Kafka tool.
func apacheError(format string, args ...any) error { return fmt.Errorf(format, args...) }

func (t *featuresTool) describe(ctx context.Context, cmd *cobra.Command) error {
	access, err := t.to.Access(env.Of(cmd))
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("node-id") && t.node < 0 {
		return apacheError("Invalid node id %d: must be non-negative.", t.node)
	}
	address, err := features.NodeAddress(ctx, access, t.to.Controller != "", t.node)
	if err != nil {
		return err
	}
	resp, err := features.Versions(ctx, access, address)
	if err != nil {
		return err
	}
	epoch := "-"
	if resp.FinalizedFeaturesEpoch >= 0 {
		epoch = output.Decimal(resp.FinalizedFeaturesEpoch)
	}
	levels := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		levels[f.Name] = f.MaxVersionLevel
	}
	slices.SortFunc(resp.SupportedFeatures, func(a, b kmsg.ApiVersionsResponseSupportedFeature) int { return strings.Compare(a.Name, b.Name) })
	for _, f := range resp.SupportedFeatures {
		output.Fprintf(cmd.OutOrStdout(), "Feature: %-40s  SupportedMinVersion: %-15s  SupportedMaxVersion: %-15s  "+
			"FinalizedVersionLevel: %-15s  Epoch: %s\n",
			f.Name, javaLevel(f.Name, f.MinVersion), javaLevel(f.Name, f.MaxVersion), javaLevel(f.Name, levels[f.Name]), epoch)
	}
	return nil
}

// javaLevel formats a feature level as kafka-features.sh does.
func javaLevel(feature string, level int16) string {
	v := image.MetadataVersion(level)
	switch {
	case feature != image.FeatureMetadataVersion:
		return strconv.Itoa(int(level))
	case v < image.MinMetadataVersion || v > image.MaxMetadataVersion:
		return fmt.Sprint("UNKNOWN ", level)
	}
	return v.String()
}

// change creates the upgrade, downgrade or disable subcommand.
func (t *featuresTool) change(name, short string) *cobra.Command {
	cmd := t.command(name, short, func(ctx context.Context, cmd *cobra.Command) error {
		levels, err := t.levels(cmd, name)
		if err != nil {
			return err
		}
		if len(levels) == 0 {
			return apacheError("You must specify at least one feature to %s", name)
		}
		access, err := t.to.Access(env.Of(cmd))
		if err != nil {
			return err
		}
		who := features.AnyNode // any broker forwards the request to the controller
		if t.to.Controller != "" {
			who = features.ActiveController
		}
		address, err := features.NodeAddress(ctx, access, t.to.Controller != "", who)
		if err != nil {
			return err
		}
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.ValidateOnly, req.TimeoutMillis = t.dryRun, int32(tool.Timeout.Milliseconds())
		for _, feature := range slices.Sorted(maps.Keys(levels)) {
			u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
			u.Feature, u.MaxVersionLevel, u.UpgradeType, u.AllowDowngrade = feature, levels[feature], int8(t.direction(name)), name != "upgrade"
			req.FeatureUpdates = append(req.FeatureUpdates, u)
		}
		resp, err := features.Update(ctx, access, address, req)
		if err != nil {
			return err
		}
		return t.report(cmd, name, levels, resp)
	})
	cmd.Flags().BoolVar(&t.dryRun, "dry-run", false, "validate the change without applying it")
	return cmd
}

func (t *featuresTool) direction(name string) features.Direction {
	switch {
	case name == "upgrade":
		return features.Raise
	case t.unsafe:
		return features.LowerWithLoss
	}
	return features.Lower
}

// levels returns the requested level of each feature.
func (t *featuresTool) levels(cmd *cobra.Command, name string) (map[string]int16, error) {
	levels := map[string]int16{}
	if t.release != "" {
		if t.metadata != "" || len(t.features) > 0 {
			return nil, apacheError("Can not specify `release-version` with other feature flags.")
		}
		v, err := javaRelease(t.release)
		if err != nil {
			return nil, err
		}
		levels[image.FeatureMetadataVersion] = int16(v)
		for _, f := range image.KafkaFeatures(v) {
			if f.Level > 0 || name != "upgrade" {
				levels[f.Name] = f.Level
			}
		}
		return levels, nil
	}
	if t.metadata != "" {
		output.Fprintln(cmd.OutOrStdout(), " `metadata` flag is deprecated and may be removed in a future release.")
		v, err := javaRelease(t.metadata)
		if err != nil {
			return nil, err
		}
		levels[image.FeatureMetadataVersion] = int16(v)
	}
	for _, text := range t.features {
		feature, level := text, int16(0)
		if name != "disable" {
			var err error
			if feature, level, err = nameAndLevel(text); err != nil {
				return nil, err
			}
		}
		if _, twice := levels[feature]; twice {
			return nil, apacheError("Feature %s was specified more than once.", feature)
		}
		levels[feature] = level
	}
	return levels, nil
}

func nameAndLevel(text string) (string, int16, error) {
	name, number, ok := strings.Cut(text, "=")
	if !ok {
		return "", 0, apacheError("Can't parse feature=level string %s: equals sign not found.", text)
	}
	number = strings.TrimSpace(number)
	level, err := strconv.ParseInt(number, 10, 16)
	if err != nil {
		return "", 0, apacheError("Can't parse feature=level string %s: unable to parse %s as a short.", text, number)
	}
	return strings.TrimSpace(name), int16(level), nil
}

// javaRelease parses a release version as MetadataVersion.fromVersionString does: it ignores everything after the first two numbers.
func javaRelease(text string) (image.MetadataVersion, error) {
	short := text
	if parts := strings.Split(text, "."); len(parts) > 2 {
		short = parts[0] + "." + parts[1]
	}
	v, err := image.ParseMetadataVersion(short)
	if err == nil && v >= image.MinMetadataVersion {
		return v, nil
	}
	var known []string
	for v := image.MinMetadataVersion; v <= image.MaxMetadataVersion; v++ {
		known = append(known, v.String())
	}
	return 0, apacheError("Unknown metadata.version '%s'. Supported metadata.version are: %s", text, strings.Join(known, ", "))
}

// report prints one line per feature. The update is atomic, so all features have the same result.
func (t *featuresTool) report(cmd *cobra.Command, name string, levels map[string]int16, resp *kmsg.UpdateFeaturesResponse) error {
	rejected := features.Rejected(resp)
	for _, feature := range slices.Sorted(maps.Keys(levels)) {
		target := fmt.Sprintf("%s %s to %d", name, feature, levels[feature])
		done := fmt.Sprintf("%sd to %d.", name, levels[feature])
		if name == "disable" {
			target, done = "disable "+feature, "disabled."
		}
		switch {
		case rejected != nil && t.dryRun:
			output.Fprintf(cmd.OutOrStdout(), "Can not %s. %s\n", target, controllerMessage(rejected, resp))
		case rejected != nil:
			output.Fprintf(cmd.OutOrStdout(), "Could not %s. %s\n", target, controllerMessage(rejected, resp))
		case t.dryRun:
			output.Fprintf(cmd.OutOrStdout(), "%s can be %s\n", feature, done)
		default:
			output.Fprintf(cmd.OutOrStdout(), "%s was %s\n", feature, done)
		}
	}
	if rejected != nil {
		return apacheError("%d out of %d operation(s) failed.", len(levels), len(levels))
	}
	return nil
}

// controllerMessage returns the controller's error message unchanged.
func controllerMessage(rejected error, resp *kmsg.UpdateFeaturesResponse) string {
	if resp.ErrorMessage != nil {
		return *resp.ErrorMessage
	}
	return rejected.Error()
}

func (t *featuresTool) versionMapping(_ context.Context, cmd *cobra.Command) error {
	release := t.release
	if release == "" {
		release = image.MaxMetadataVersion.String()
	}
	v, err := javaRelease(release)
	if err != nil {
		return err
	}
	output.Fprintf(cmd.OutOrStdout(), "metadata.version=%d (%s)\n", v, release)
	for _, f := range image.KafkaFeatures(v) {
		output.Fprintf(cmd.OutOrStdout(), "%s=%d\n", f.Name, f.Level)
	}
	return nil
}

func (t *featuresTool) dependencies(_ context.Context, cmd *cobra.Command) error {
	for _, text := range t.features {
		name, level, err := nameAndLevel(text)
		if err != nil {
			return err
		}
		if name == image.FeatureMetadataVersion {
			v := image.MetadataVersion(level)
			if v < image.MinMetadataVersion || v > image.MaxMetadataVersion {
				return apacheError("Unknown metadata.version %d", level)
			}
			output.Fprintf(cmd.OutOrStdout(), "%s=%d (%s) has no dependencies.\n", name, level, v)
			continue
		}
		steps := slices.DeleteFunc(image.FeatureSteps(), func(s image.FeatureStep) bool { return s.Name != name })
		i := slices.IndexFunc(steps, func(s image.FeatureStep) bool { return s.Level == level })
		switch {
		case len(steps) == 0:
			return apacheError("Unknown feature: %s", name)
		case i < 0 && level != 0:
			return apacheError("No feature:%s with feature level %d", name, level)
		case i < 0 || steps[i].Needs == 0:
			output.Fprintf(cmd.OutOrStdout(), "%s=%d has no dependencies.\n", name, level)
		default:
			v := steps[i].Needs
			output.Fprintf(cmd.OutOrStdout(), "%s=%d requires:\n    %s=%d (%s)\n", name, level, image.FeatureMetadataVersion, v, v)
		}
	}
	return nil
}
