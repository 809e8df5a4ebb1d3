package group

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

func watchCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	var limit time.Duration
	cmd := &cobra.Command{
		Use: "watch GROUP", Short: "Watch a group's rebalances in real time", Args: cobra.ExactArgs(1),
		Long: "Watch a group of any type until Ctrl-C. The command shows members joining and leaving, partitions\n" +
			"being revoked and assigned, epoch changes and lag. kvorum brokers also report the reason for each\n" +
			"rebalance.\n\n" +
			"It polls twice per second, so for a shorter rebalance it shows only the result. With -o json, it\n" +
			"prints one event per line.",
		Example: "  kvorum group watch billing\n  kvorum group watch billing --for 10m -o json | jq 'select(.kind == \"reason\")'",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
				defer stop()
				// Start the timer at the first event, so that the command shows something even if the cluster is slow.
				begin := sync.OnceFunc(func() {
					if limit > 0 {
						time.AfterFunc(limit, stop)
					}
				})
				return groups.Watch(ctx, c, names[0], func(e groups.Event) error {
					begin()
					return printEvent(cmd, &out, &e)
				})
			})
		},
	}
	cmd.Flags().DurationVar(&limit, "for", 0, "exit after this duration, such as 10m (default: run until interrupted)")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func printEvent(cmd *cobra.Command, out *output.Printer, e *groups.Event) error {
	w := cmd.OutOrStdout()
	switch out.Format {
	case output.JSON:
		return output.WriteJSON(w, e, "")
	case output.YAML:
		if _, err := output.Fprintln(w, "---"); err != nil {
			return err
		}
		return out.Print(cmd, e, nil)
	}
	_, err := output.Fprintln(w, time.UnixMilli(e.TimeMs).Format(time.TimeOnly)+"  "+eventText(e))
	return err
}

// eventText formats an event as one human-readable line.
func eventText(e *groups.Event) string {
	who := cmp.Or(e.InstanceID, e.ClientID, e.Member) + " at " + strings.TrimPrefix(e.Host, "/")
	text := ""
	switch e.Kind {
	case groups.GroupIs:
		text = e.State
		if e.Epoch > 0 {
			text += fmt.Sprintf(", epoch %d", e.Epoch)
		}
		if e.AssignmentEpoch != e.Epoch {
			text += fmt.Sprintf(" (assignment epoch %d)", e.AssignmentEpoch)
		}
		text += ", " + output.Count(*e.Members, "member") + ", lag " + lagText(*e.TotalLag, e.LagIncomplete)
		if e.LagIncomplete {
			text += " (the lag of some partitions is unknown)"
		}
		return text
	case groups.GroupRebalanced:
		return fmt.Sprintf("rebalance reason for epoch %d: %s", e.Epoch, e.Reason)
	case groups.GroupJoined:
		return "+ " + who + " (" + e.Member + ")"
	case groups.GroupLeft:
		text = "- " + who + " (" + e.Member + ")"
	case groups.GroupMoved:
		text = "  " + who
		if e.Epoch > 0 {
			text += fmt.Sprintf(", epoch %d", e.Epoch)
		}
	default:
		return e.Reason
	}
	if len(e.Revoked) > 0 {
		text += ", revoked " + output.AbbreviateList(e.Revoked)
	}
	if len(e.Taken) > 0 {
		text += ", assigned " + output.AbbreviateList(e.Taken)
	}
	return text
}
