//go:build linux

package mirrored

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/mirrors"
	"kvorum/integration/kit/history"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
)

// The checks of a promotion or a failover.
const (
	CutoverLost  timeline.Check = "cutover-lost-records"
	CutoverAdded timeline.Check = "cutover-added-offsets"
)

// Promote stops the applications, promotes the standby, and restarts them there. A planned swap does that with `mirror reverse`. Reverse must follow.
func (p *Pair) Promote(ctx context.Context, swap bool) error {
	// The mirror skips a group that has consumed further at the standby, which is possible just after a failback.
	if err := errors.Join(p.CatchUp(ctx), p.group.awaitCommits(ctx)); err != nil {
		return err
	}
	p.stopApplications()
	p.Primary.AllowForks(prefix) // The reversal can truncate the markers of the transactions that the applications leave open.
	command := "mirror promote dr --yes --timeout 15s " + sourceFlags(p.Primary)
	if swap {
		command = reversal(p.Standby, p.Primary)
	}
	sealed, err := p.seal(ctx, func() error {
		if err := p.Standby.Run(ctx, "%s", command).Err(); err != nil {
			return errors.Join(err, p.attend(ctx))
		}
		return nil
	})
	if err != nil {
		return err
	}
	p.group.checkPromoted(ctx, p.Standby)
	return p.moveApplications(ctx, sealed, true, (*history.Partition).End)
}

// FailOver makes the standby writable while the applications still write to the primary, and then restarts them there. Reverse must follow.
func (p *Pair) FailOver(ctx context.Context) error {
	mirrored := map[*history.Partition]history.Offset{}
	err := site.Retry(ctx, func() error {
		m, err := status(ctx, p.Standby)
		return errors.Join(err, p.eachPartition(m, func(partition *history.Partition, s mirrors.Partition) error {
			mirrored[partition] = history.Offset(s.HighWatermark)
			return nil
		}))
	})
	if err != nil {
		return err
	}
	sealed, err := p.seal(ctx, func() error { return p.Standby.Run(ctx, "mirror failover dr --yes --timeout 15s").Err() })
	if err != nil {
		return err
	}
	p.stopApplications()
	p.Primary.AllowForks(prefix) // The reversal truncates what was not mirrored.
	return p.moveApplications(ctx, sealed, false, func(partition *history.Partition) history.Offset { return mirrored[partition] })
}

// seal repeats a command until the status shows that all topics are writable.
func (p *Pair) seal(ctx context.Context, command func() error) (m mirrors.Mirror, err error) {
	err = site.Retry(ctx, func() (err error) {
		failure := command()
		if m, err = status(ctx, p.Standby); err == nil && m.Summary.State == mirrors.StatePromoted {
			return nil
		}
		return errors.Join(fmt.Errorf("the mirror on %s is in state %q", p.Standby.Name, m.Summary.State), failure, err)
	})
	return m, err
}

// moveApplications checks the sealed logs, each of which must reach a required offset, and swaps the roles.
func (p *Pair) moveApplications(ctx context.Context, sealed mirrors.Mirror, planned bool, required func(*history.Partition) history.Offset) error {
	events := p.Standby.Site.Timeline
	ends, err := endOffsets(ctx, p.Standby, mirrors.Names(sealed.TopicStatuses))
	if err != nil {
		return err
	}
	p.excuseGaps()
	err = p.eachPartition(sealed, func(partition *history.Partition, s mirrors.Partition) error {
		if s.Stop == nil {
			return errors.New("the partition is promoted, but has no stop point")
		}
		point := recoveryPoint(s)
		events.Note("mirror", "%v was written up to offset %d, and continues on %s from %+v", partition, partition.End(), p.Standby.Name, point)
		if want := required(partition); point.End < want {
			events.Fail(CutoverLost, "%v of %s stops at offset %d, but must reach %d", partition, p.Standby.Name, point.End, want)
		}
		if end := ends[partition.String()]; end > point.End+history.Offset(s.Stop.AbortedCount) {
			events.Fail(CutoverAdded, "%v of %s ends at offset %d, but has only %d abort markers after its stop point %d",
				partition, p.Standby.Name, end, s.Stop.AbortedCount, point.End)
		}
		if !planned {
			partition.FailOver(point)
			p.group.rewind(partition, point.End)
		}
		return nil
	})
	p.Primary, p.Standby = p.Standby, p.Primary
	p.startApplications()
	return err
}

func recoveryPoint(s mirrors.Partition) history.RecoveryPoint {
	point := history.RecoveryPoint{End: history.Offset(s.Stop.EndOffset), Stable: history.Offset(s.Stop.EndOffset), Suspect: s.Suspect != nil}
	for _, t := range s.Stop.Aborted {
		point.Stable = min(point.Stable, history.Offset(t.FirstOffset))
	}
	return point
}

// endOffsets returns the high watermarks by the name of the partition.
func endOffsets(ctx context.Context, c *site.Cluster, topics []string) (map[string]history.Offset, error) {
	client, ends := c.NewClient(), map[string]history.Offset{}
	defer client.Close()
	return ends, site.Retry(ctx, func() error {
		listed, err := kadm.NewClient(client).ListEndOffsets(ctx, topics...)
		listed.Each(func(o kadm.ListedOffset) { ends[fmt.Sprint(o.Topic, "-", o.Partition)] = history.Offset(o.Offset) })
		return errors.Join(err, listed.Error())
	})
}

// Reverse makes the former primary a mirror, and waits until it has caught up.
func (p *Pair) Reverse(ctx context.Context) error {
	err := site.Retry(ctx, func() error {
		if err := p.Primary.Run(ctx, "%s", reversal(p.Primary, p.Standby)).Err(); err != nil {
			return errors.Join(err, p.acceptGaps(ctx, p.Standby.Health(ctx)))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return p.CatchUp(ctx)
}

func reversal(newSource, oldSource *site.Cluster) string {
	return fmt.Sprintf("mirror reverse dr --yes --timeout 15s %s --reverse-config %s", sourceFlags(oldSource), credentials(newSource))
}
