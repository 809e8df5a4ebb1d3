package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/kubernetes/safestop"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
)

// revisionLabel is the label by which a StatefulSet tracks the revision of a pod.
const revisionLabel = "controller-revision-hash"

// rolloutFlags holds the flags of `kvorum kubernetes finish-rollout`.
type rolloutFlags struct {
	api          api
	statefulSets []string
	list         string
	healthPort   uint16
	dryRun       bool
	out          output.Printer

	rollout  safestop.Rollout
	replaced []string
}

func rolloutCommand() *cobra.Command {
	var f rolloutFlags
	cmd := &cobra.Command{
		Use: "finish-rollout", Short: "Follow a rollout, and give broken pods the change first", Args: cobra.NoArgs,
		Long: "Wait until all pods of the StatefulSets have the latest revision, and print what the rollout waits\n" +
			"for. The command deletes an outdated pod out of turn if it is broken or keeps another pod from\n" +
			"stopping, because the change may be its repair. The pod still waits until its stop is safe.\n\n" +
			"With --dry-run, it lists the outdated pods that are broken now.",
		Example: "  kvorum kubernetes finish-rollout --statefulsets kvorum-broker --stop-list kvorum-stops --dry-run",
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	cmd.Flags().StringSliceVar(&f.statefulSets, "statefulsets", nil, "names of the StatefulSets of the controllers and brokers")
	cmd.Flags().StringVar(&f.list, "stop-list", "", "name of the ConfigMap in which terminating pods record their state")
	cmd.Flags().Uint16Var(&f.healthPort, "health-port", 9404, "port of the pods' kvorum.metrics.listener")
	cli.Must(cmd.MarkFlagRequired("statefulsets"))
	cli.Must(cmd.MarkFlagRequired("stop-list"))
	f.api.addFlag(cmd)
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	return cmd
}

func (f *rolloutFlags) run(cmd *cobra.Command) error {
	ctx := cmd.Context()
	f.replaced = []string{}
	err := retry(ctx, cmd, func() error {
		err := f.step(ctx, cmd)
		if err != nil && !errors.As(err, new(permanentError)) {
			clock.Sleep(ctx, recheckInterval)
		}
		return err
	})
	if err != nil {
		return err
	}
	rows := [][]string{{"REPLACED OUT OF TURN"}}
	if f.dryRun {
		rows[0][0] = "TO REPLACE OUT OF TURN"
	}
	for _, name := range f.replaced {
		rows = append(rows, []string{name})
	}
	return f.out.PrintOr(cmd, "no pod needed the change out of turn", f.replaced, rows)
}

// step deletes the pods that need the change first. It returns nil if the rollout is complete, and otherwise what the rollout is waiting for.
func (f *rolloutFlags) step(ctx context.Context, cmd *cobra.Command) error {
	list, err := f.api.stopList(ctx, f.list)
	if err != nil {
		return err
	}
	var pods []safestop.Pod
	for _, name := range f.statefulSets {
		found, err := f.inspect(ctx, name, list)
		if err != nil {
			return err
		}
		pods = append(pods, found...)
	}
	replace := f.rollout.Observe(time.Now(), pods)
	if f.dryRun {
		replace = f.rollout.Observe(time.Now().Add(safestop.ImpairedWait), pods)
	}
	for _, p := range replace {
		if !f.dryRun {
			if err := f.api.deletePod(ctx, p.Name, p.UID); err != nil {
				return err
			}
			output.Fprintf(cmd.ErrOrStderr(), "deleted pod %s out of turn, because it is down or behind, and the change may repair it\n", p.Name)
		}
		f.replaced = append(f.replaced, p.Name)
	}
	if f.dryRun {
		return nil
	}
	return rolloutProgress(pods, list)
}

// inspect returns the pods of a StatefulSet.
func (f *rolloutFlags) inspect(ctx context.Context, name string, list *stopList) ([]safestop.Pod, error) {
	set, err := f.api.statefulSet(ctx, name)
	if err != nil {
		return nil, err
	}
	if set.Status.ObservedGeneration < set.Metadata.Generation {
		return nil, fmt.Errorf("the change of StatefulSet %s has not been observed yet", name)
	}
	found, err := f.api.pods(ctx, set.Spec.Selector.MatchLabels)
	if err != nil {
		return nil, err
	}
	var awaited []int32
	for _, e := range list.entries {
		awaited = append(awaited, e.WaitsFor...)
	}
	pods := make([]safestop.Pod, len(found))
	var probes sync.WaitGroup
	for i := range found {
		m, p := &found[i].Metadata, &pods[i]
		*p = safestop.Pod{
			Name: m.Name, UID: m.UID, Updated: m.Labels[revisionLabel] == set.Status.UpdateRevision, Terminating: m.deleted(),
			Ready: found[i].ready(), Serving: found[i].ready(), Down: !found[i].running(), Guarded: list.enabled,
		}
		id, err := nodeID(m.Name)
		if p.Impaired = !p.Ready || err == nil && slices.Contains(awaited, id); p.Updated || p.Down {
			continue
		}
		probes.Go(func() { // A failed request proves nothing, because a network policy may block it.
			if h, err := getHealth(ctx, found[i].Status.PodIP, f.healthPort); err == nil {
				p.Serving = h.brokerServes() || h.Controller != nil && h.Controller.Ready
				p.Down, p.Impaired = !p.Serving, p.Impaired || h.Controller != nil && !h.Controller.Ready
			}
		})
	}
	probes.Wait()
	return pods, nil
}

// rolloutProgress returns nil if no pod is outdated, and otherwise what the rollout is waiting for.
func rolloutProgress(pods []safestop.Pod, list *stopList) error {
	var outdated, causes []string
	for _, p := range pods {
		if !p.Updated {
			outdated = append(outdated, p.Name)
		}
		if !p.Ready && !p.Terminating {
			causes = append(causes, fmt.Sprintf("; %s is not ready (see `kubectl describe pod %[1]s`)", p.Name))
		}
	}
	if len(outdated) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(list.entries)) {
		if e := list.entries[name]; !e.Stops {
			causes = append(causes, fmt.Sprintf("; %s cannot stop yet, because %s", name, e.Reason))
		}
	}
	return fmt.Errorf("%s outdated%s", output.CountWithVerb(len(outdated), "pod"), strings.Join(causes, ""))
}
