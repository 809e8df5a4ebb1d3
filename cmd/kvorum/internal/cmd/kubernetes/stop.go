package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/kubernetes/safestop"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
)

const (
	// settleTime separates reading the stop list from checking the cluster. In this time, every running controller reports its progress, and the broker
	// learns of a node that has stopped and left the list.
	settleTime = 2 * time.Second
	// recheckInterval is the pause between checks, each of which reads the metadata of all partitions.
	recheckInterval = 3 * time.Second
)

// stopFlags holds the flags of `kvorum kubernetes await-safe-stop`.
type stopFlags struct {
	api       api
	node      localNode
	pod, list string
	dryRun    bool
	out       output.Printer
}

func stopCommand() *cobra.Command {
	var f stopFlags
	cmd := &cobra.Command{
		Use: "await-safe-stop", Short: "Wait until the local node can stop without an outage", Args: cobra.NoArgs,
		Long: "Wait until stopping the local node neither makes a partition reject acks=all writes nor costs the\n" +
			"quorum. This is the preStop hook of the chart's pods. Pods that terminate at the same time take\n" +
			"turns, and record their state in the ConfigMap --stop-list.\n\n" +
			"The command also ends if the pod's grace period is almost over, if the cluster is being deleted,\n" +
			"or if writes have already failed for two minutes.\n\n" +
			"With --dry-run, it checks once, and exits with status 2 if the pod would have to wait.",
		Example: "  kvorum kubernetes await-safe-stop --as-node --stop-list kvorum-stops --dry-run",
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	cmd.Flags().StringVar(&f.pod, "pod", "", "name of the pod (default: $HOSTNAME)")
	cmd.Flags().StringVar(&f.list, "stop-list", "", "name of the ConfigMap in which terminating pods record their state")
	cli.Must(cmd.MarkFlagRequired("stop-list"))
	f.node.addFlags(cmd)
	f.api.addFlag(cmd)
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	return cmd
}

func (f *stopFlags) run(cmd *cobra.Command) error {
	if err := f.node.load(cmd); err != nil {
		return err
	}
	f.pod = cmp.Or(f.pod, env.Of(cmd).Get("HOSTNAME"))
	var gate safestop.Gate
	for {
		e := f.check(cmd, &gate)
		if e.Stops || f.dryRun {
			return f.print(cmd, e)
		}
		if !clock.Sleep(cmd.Context(), recheckInterval) {
			return fmt.Errorf("%w: %s", context.Cause(cmd.Context()), e.Reason)
		}
	}
}

func (f *stopFlags) print(cmd *cobra.Command, e stopEntry) error {
	err := f.out.Print(cmd, e, [][]string{
		{"NODE", "MAY STOP", "WAITS FOR", "REASON"},
		{strconv.Itoa(int(e.Node)), strconv.FormatBool(e.Stops), output.OrDash(output.IDs(e.WaitsFor)), output.OrDash(e.Reason)},
	})
	if err == nil && !e.Stops {
		err = exit.UnhealthyError(fmt.Sprintf("pod %s would wait: %s", f.pod, e.Reason))
	}
	return err
}

// check decides once whether the pod may stop, and records the result.
func (f *stopFlags) check(cmd *cobra.Command, gate *safestop.Gate) stopEntry {
	ctx := cmd.Context()
	self, err := f.api.pod(ctx, f.pod)
	e, list := stopEntry{UID: self.Metadata.UID, Node: f.node.id()}, &stopList{enabled: true}
	if err == nil {
		e.Reason = f.exemption(ctx, &self.Metadata)
		var found *stopList
		if found, err = f.api.stopList(ctx, f.list); err == nil {
			list = found
		}
	}
	if !list.enabled {
		e.Reason = "safeStop.enabled is false"
	}
	exempt := e.Reason != ""
	if e.Stops = exempt; !exempt {
		since := time.Now()
		clock.Sleep(ctx, settleTime)
		v := f.node.assess(cmd, list.stopping(), since)
		e.Stops, e.Reason, e.WaitsFor = gate.Clears(time.Now(), v), v.Reason, v.WaitsFor
	}
	if err == nil && !f.dryRun && self.Metadata.deleted() && !reflect.DeepEqual(e, list.entries[f.pod]) {
		err = f.api.record(ctx, list, f.pod, e)
	}
	if err != nil {
		output.Fprintln(cmd.ErrOrStderr(), "warning:", err)
	}
	e.Stops = exempt || gate.Allows(time.Now(), e.Stops, f.access(err))
	return e
}

// access classifies the error of a request to the Kubernetes API.
func (f *stopFlags) access(err error) safestop.Access {
	var denied deniedError
	switch isDenied := errors.As(err, &denied); {
	case err == nil:
		return safestop.Granted
	case errors.Is(err, errConflict):
		return safestop.Outdated
	case isDenied && denied.status == http.StatusUnauthorized && !f.api.tokenExpired():
		return safestop.Revoked
	case isDenied || errors.Is(err, errNotFound) || errors.As(err, new(permanentError)):
		return safestop.Absent
	}
	return safestop.Failing
}

// exemption returns the reason why the pod stops whatever the state of the cluster, or "" if there is none.
func (f *stopFlags) exemption(ctx context.Context, self *objectMeta) string {
	switch grace := time.Duration(self.DeletionGracePeriodSeconds) * time.Second; {
	case !self.deleted() && f.dryRun:
		return ""
	case !self.deleted():
		return "the kubelet stops the container, as after a failed liveness probe or at the shutdown of its node"
	case safestop.Overdue(time.Now(), self.DeletionTimestamp, grace):
		return "the grace period is almost over"
	}
	if deleted, _ := f.api.namespaceDeleted(ctx); deleted { // The pod waits unless it is certain that no pod will replace it.
		return "the namespace is being deleted"
	}
	for _, owner := range self.OwnerReferences {
		if owner.Kind != "StatefulSet" {
			continue
		}
		if set, err := f.api.statefulSet(ctx, owner.Name); errors.Is(err, errNotFound) || err == nil && (set.Metadata.deleted() || set.Spec.Replicas == 0) {
			return "the StatefulSet is deleted or scaled to zero"
		}
	}
	return ""
}
