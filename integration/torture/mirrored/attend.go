//go:build linux

package mirrored

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/admin/mirrors"
	"kvorum/integration/kit/history"
	"kvorum/integration/torture/site"
	"kvorum/protocol/mirror"
)

// acceptedLag is how far a mirror that has caught up may trail the running producers.
const acceptedLag = 2 * time.Second

// Converge returns nil if the mirror is healthy and has caught up. It first runs the commands that health recommends for a pause, a gap or a missed
// tombstone. Any other problem must end by itself.
func (p *Pair) Converge(ctx context.Context) error {
	if !p.Operating.TryLock() {
		return errors.New("a step is acting on the mirror")
	}
	defer p.Operating.Unlock()
	return p.attend(ctx)
}

// CatchUp does what Converge does until it succeeds.
func (p *Pair) CatchUp(ctx context.Context) error {
	return site.Retry(ctx, func() error { return p.attend(ctx) })
}

func (p *Pair) attend(ctx context.Context) error {
	due := time.Now().Add(-acceptedLag)
	m, err := status(ctx, p.Standby)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(m.Source, func(address string) bool { return !slices.Contains(p.Primary.Bootstrap(), address) }) {
		p.Standby.Run(ctx, "mirror update dr %s", sourceFlags(p.Primary)) // A node of the source has been replaced.
	}
	lag := p.eachPartition(m, func(partition *history.Partition, s mirrors.Partition) error {
		if end := partition.EndAt(due); history.Offset(s.HighWatermark) < end {
			return fmt.Errorf("in state %s at offset %d of %d %s", s.State, s.HighWatermark, end, s.Error)
		}
		return nil
	})
	if m.Summary.State == mirror.StateMirroring {
		if lag == nil {
			p.excuseGaps()
		}
		return lag
	}
	h := p.Standby.Health(ctx)
	failures := []error{fmt.Errorf("the mirror on %s is in state %s", p.Standby.Name, m.Summary.State), lag, p.acceptGaps(ctx, h)}
	for _, f := range h.All() {
		switch commands := site.Commands(f); {
		case f.Kind == "mirror-paused" && len(commands) == 1:
			failures = append(failures, p.Standby.Run(ctx, "%s", commands[0]).Err())
		case f.Kind == "mirror-suspect" && len(commands) == 2 && lag == nil:
			failures = append(failures, p.compareKeys(ctx, commands[0], commands[1]))
		}
	}
	return errors.Join(failures...)
}

func (p *Pair) acceptGaps(ctx context.Context, h site.Health) (err error) {
	for _, f := range h.All() {
		if commands := site.Commands(f); f.Kind == "mirror-gap" && len(commands) > 0 {
			for _, name := range f.Partitions {
				p.gaps[name] = true
			}
			err = errors.Join(err, p.Standby.Run(ctx, "%s", commands[0]).Err())
		}
	}
	return err
}

// excuseGaps must wait until the mirror has passed the gaps or has ended, because the source continues to delete records.
func (p *Pair) excuseGaps() {
	for _, t := range p.topics {
		for _, partition := range t.Model.Partitions() {
			if p.gaps[partition.String()] {
				partition.AcceptedGap(time.Now())
			}
		}
	}
	clear(p.gaps)
}

// compareKeys trusts the result of verify. The model excuses nothing afterward, so the audit finds a wrong result.
func (p *Pair) compareKeys(ctx context.Context, verify, resume string) error {
	switch result := p.Standby.Run(ctx, "%s", strings.Replace(verify, "FILE", credentials(p.Primary), 1)); result.Status {
	case 0:
		return p.Standby.Run(ctx, "%s --accept-keys", resume).Err()
	case 2:
		p.Standby.AllowForks(prefix)
		return p.Standby.Run(ctx, "%s --recopy --yes", resume).Err()
	default:
		return result.Err()
	}
}

// eachPartition visits the partitions with their status.
func (p *Pair) eachPartition(m mirrors.Mirror, visit func(*history.Partition, mirrors.Partition) error) error {
	var failures []error
	for _, t := range p.topics {
		reported := m.Topic(t.Name)
		if reported == nil || len(reported.Partitions) != t.Partitions {
			return fmt.Errorf("the mirror lacks partitions of %s", t.Name)
		}
		for i, partition := range t.Model.Partitions() {
			if err := visit(partition, reported.Partitions[i]); err != nil {
				failures = append(failures, fmt.Errorf("%v: %w", partition, err))
			}
		}
	}
	return errors.Join(failures...)
}
