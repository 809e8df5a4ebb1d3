package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
	"kvorum/protocol/balancer"
)

const (
	decommissionPollInterval = 250 * time.Millisecond
	// maxPollFailureTime is how long requests may keep failing before a wait gives up. It is long enough for a controller failover or a broker restart.
	maxPollFailureTime = time.Minute
)

// withBalancer has the controller run the decommission. It returns errNoBalancer, before any change, if the controller cannot.
func (d *decommission) withBalancer(ctx context.Context, client *balancing.Client) error {
	status, err := client.Status(ctx, 1)
	if errors.Is(err, balancing.ErrUnsupported) {
		return errNoBalancer
	} else if err != nil {
		return err
	}
	existing := balancing.DecommissionOf(status, d.report.Broker)
	var planned balancer.Result
	if existing == nil {
		// This request also shows whether an earlier run had to use the client, as it does during a migration.
		planned, err = client.Alter(ctx, balancer.Change{Action: balancer.StartDecommission, Broker: &d.report.Broker, ValidateOnly: true})
		if errors.Is(err, kerr.UnsupportedVersion) {
			return errNoBalancer
		}
	}
	switch {
	case d.throttle > 0:
		return exit.UsageError("--throttle applies only to clusters without a balancer: " +
			"set the rate with `kvorum cluster config set kvorum.balancer.throttle.bytes.per.second=N`")
	case d.cancel:
		return d.cancelWithBalancer(ctx, client, existing)
	case err != nil:
		return rejectionHint(err)
	case existing == nil:
		err = d.startWithBalancer(ctx, client, &planned)
	case existing.State == balancer.DecommissionDone:
		d.finishWithBalancer()
		return nil
	default:
		d.report.State, d.report.Replicas, d.report.Bytes = stageDraining, existing.ReplicasLeft, existing.BytesLeft
		d.say("broker %d is already being decommissioned: %s", d.report.Broker, decommissionProgress(existing))
	}
	switch {
	case err != nil || d.dryRun:
		return err
	case d.noWait:
		d.detach()
		return nil
	}
	return d.followBalancer(ctx, client)
}

// rejectionHint adds the next step to the controller's reason for rejecting a decommission.
func rejectionHint(err error) error {
	switch {
	case errors.Is(err, kerr.BrokerIDNotRegistered):
		return fmt.Errorf("%w (`kvorum cluster brokers` lists the brokers)", err)
	case errors.Is(err, kerr.InvalidReplicationFactor):
		return fmt.Errorf("%w (`kvorum partitions balance --topics TOPIC --replicas N` changes the replication factor)", err)
	}
	return err
}

func (d *decommission) startWithBalancer(ctx context.Context, client *balancing.Client, planned *balancer.Result) error {
	d.report.State, d.report.Replicas, d.report.Bytes = stageNone, planned.Replicas, planned.Bytes
	showWarnings(d.cmd, planned.Warnings)
	if d.dryRun {
		return d.previewWithBalancer(ctx)
	}
	if err := d.confirm(ctx); err != nil {
		return err
	}
	if _, err := client.Alter(ctx, balancer.Change{Action: balancer.StartDecommission, Broker: &d.report.Broker}); err != nil {
		return rejectionHint(err)
	}
	d.say("decommissioning broker %d: %s", d.report.Broker, d.work())
	return nil
}

// previewWithBalancer lists the moves that the client would plan. The controller has accepted the decommission, but plans only after it starts.
func (d *decommission) previewWithBalancer(ctx context.Context) error {
	var moves []reassign.Move
	if drain, err := balancing.PlanDrain(ctx, d.cluster, d.report.Broker); err != nil {
		output.Fprintf(d.cmd.ErrOrStderr(), "warning: cannot list the moves: %v\n", err)
	} else if moves = remainingMoves(drain); len(moves) == d.report.Replicas {
		d.report.Bytes = bytesOf(moves) // The controller's sizes date from its last evaluation.
	}
	if err := d.preview(moves); err != nil || len(moves) == 0 {
		return err
	}
	d.say("the balancer also considers disk usage and traffic, so it may choose other brokers")
	return nil
}

// followBalancer shows the progress until the decommission ends.
func (d *decommission) followBalancer(ctx context.Context, client *balancing.Client) error {
	p, shown := output.NewProgress(d.cmd), map[string]bool{}
	for lastResponse := time.Now(); ; {
		status, err := client.Status(ctx, 1)
		if err == nil {
			lastResponse = time.Now()
		}
		switch progress := balancing.DecommissionOf(status, d.report.Broker); {
		case err != nil:
			p.Update("waiting for the active controller: %v", err)
		case progress == nil:
			p.End()
			return fmt.Errorf("the decommission of broker %d was canceled", d.report.Broker)
		case progress.State == balancer.DecommissionDone:
			p.Update("%s %s moved", output.ProgressBar(1, 1), output.Count(progress.Replicas, "replica"))
			p.End()
			d.finishWithBalancer()
			return nil
		default:
			total := max(progress.Replicas, progress.ReplicasLeft)
			p.Update("%s %s", output.ProgressBar(total-progress.ReplicasLeft, total), decommissionProgress(progress))
			d.showHolds(p.Clearing(d.cmd.ErrOrStderr()), status, shown)
		}
		if time.Since(lastResponse) > maxPollFailureTime && err != nil || !clock.Sleep(ctx, decommissionPollInterval) {
			p.End()
			return d.detached(ctx, err)
		}
	}
}

// showHolds prints each hold once, with when and how it ends. The progress line cannot show that, because it is truncated to the terminal's width.
func (d *decommission) showHolds(w io.Writer, s *balancer.Status, shown map[string]bool) {
	for _, h := range s.Holds {
		if shown[h.Message] || h.Kind == balancer.HoldFailedDirectory {
			continue
		}
		shown[h.Message] = true
		text := holdText(h, s.NowMs)
		if h.Command != "" {
			text += d.connection.AddToAdvice(d.cmd, fmt.Sprintf("; `%s` ends the wait", h.Command))
		}
		output.Fprintf(w, "%s\n", text)
	}
}

func (d *decommission) finishWithBalancer() {
	d.report.State = stageDone
	d.say("broker %d is decommissioned: it has no replicas and is unregistered", d.report.Broker)
	if d.sayVoter(); !d.report.Voter {
		d.say("stop its process if it is still running")
	}
}

func (d *decommission) cancelWithBalancer(ctx context.Context, client *balancing.Client, existing *balancer.Decommission) error {
	if existing == nil {
		return d.nothingToCancel()
	}
	d.report.State, d.report.Replicas, d.report.Bytes = stageDraining, existing.ReplicasLeft, existing.BytesLeft
	effect := "the replicas that have already moved stay on their new brokers"
	if existing.State == balancer.DecommissionDone {
		d.report.State, effect = stageDone, "the broker can register again, without replicas"
	}
	if _, err := client.Alter(ctx, balancer.Change{Action: balancer.CancelDecommission, Broker: &d.report.Broker, ValidateOnly: d.dryRun}); err != nil {
		return err
	}
	d.canceled(effect)
	return nil
}
