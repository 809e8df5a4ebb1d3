package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// lister lists the groups of a tool's group types that are in one of the states. nil states match all groups.
type lister func(ctx context.Context, states []string) ([]kmsg.ListGroupsResponseGroup, error)

// chooseGroups expands --all-groups to the list of all groups.
func (t *groupsTool) chooseGroups(ctx context.Context, listed lister) error {
	if !t.allGroups && len(t.groups) == 0 {
		return exit.UsageError("--group or --all-groups is missing")
	}
	if !t.allGroups {
		return nil
	}
	all, err := listed(ctx, nil)
	for _, g := range all {
		t.groups = append(t.groups, g.Group)
	}
	return err
}

// chosenStates returns the states that --state specifies, or nil for all. valid lists the states that the tool accepts, in the order in which it
// prints them.
func (t *groupsTool) chosenStates(valid []string) (states []string, _ error) {
	if t.state == "" || t.state == anyState {
		return nil, nil
	}
	for text := range strings.SplitSeq(t.state, ",") {
		i := slices.IndexFunc(valid, func(s string) bool { return strings.EqualFold(s, strings.TrimSpace(text)) })
		if i < 0 {
			return nil, exit.UsageError(fmt.Sprintf("Invalid state list '%s'. Valid states are: %s", t.state, strings.Join(valid, ", ")))
		}
		states = append(states, valid[i])
	}
	return states, nil
}

// listOneType implements --list for the tools that handle a single group type.
func (t *groupsTool) listOneType(ctx context.Context, valid []string, listed lister) error {
	states, err := t.chosenStates(valid)
	if err != nil {
		return err
	}
	groups, err := listed(ctx, states)
	if err != nil {
		return err
	}
	rows := [][]string{{"GROUP", "STATE"}}
	for _, g := range groups {
		if t.state == "" {
			output.Fprintln(t.Out, g.Group)
		}
		rows = append(rows, []string{g.Group, g.GroupState})
	}
	if t.state == "" {
		return nil
	}
	return output.WriteTable(t.Out, rows)
}
