package apply

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/declared"
	"kvorum/admin/guardrails"
	guardrailcmd "kvorum/cmd/kvorum/internal/cmd/guardrail"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/metadatalog/guardrail"
)

func writeGuardrail(to io.Writer, g declared.GuardrailChange) {
	output.Fprintf(to, "%s guardrail %s\n", signs[g.Action], g.Name)
	if g.To == nil {
		return
	}
	for _, c := range guardrailcmd.Changes(g.From, *g.To) {
		writeValue(to, g.Action, c.Field, output.OrDash(c.Old), output.OrDash(c.New))
	}
}

// warnOfNewTopics reports the topics that a plan creates although they violate its new guardrails.
func warnOfNewTopics(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, plan *declared.Plan) error {
	messages, err := guardrails.NewTopicViolations(ctx, c, plan)
	for _, message := range messages {
		output.Fprintf(cmd.ErrOrStderr(), "warning: %s The plan creates the topic anyway, because the guardrail is new.\n", message)
	}
	return err
}

// warnOfViolations reports the topics that violate the guardrails which a plan has created or changed.
func warnOfViolations(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, plan *declared.Plan) {
	var names []string
	for _, g := range plan.Guardrails {
		if g.To != nil {
			names = append(names, g.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	d, err := guardrails.Describe(ctx, c, guardrail.Query{Names: names, Check: true})
	if err != nil {
		output.Fprintf(cmd.ErrOrStderr(), "warning: cannot check the topics against the guardrails: %v\n", err)
		return
	}
	guardrailcmd.WarnOfViolations(cmd, d.Report)
}

// checkExportedGuardrails warns of guardrails that an export lacks. If the user has asked for guardrails by name, their absence is an error.
func checkExportedGuardrails(cmd *cobra.Command, state *declared.State, requested bool) error {
	switch err := state.GuardrailsErr; {
	case err != nil && requested:
		return err
	case err != nil && !errors.Is(err, errors.ErrUnsupported):
		output.Fprintf(cmd.ErrOrStderr(), "warning: guardrails are not exported: %v\n", err)
	}
	for _, name := range slices.Sorted(maps.Keys(state.Guardrails)) {
		if state.Guardrails[name] == nil {
			output.Fprintf(cmd.ErrOrStderr(), "warning: guardrail %s is not exported, because the cluster cannot decode it\n", name)
		}
	}
	return nil
}
