package mirroring

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/internal/rpc"
	"kvorum/protocol/mirror"
)

const (
	// sealInterval is the first delay before a sealer checks whether the followers have the sealed logs. The delay then grows up to maxSealInterval.
	sealInterval    = 5 * time.Millisecond
	maxSealInterval = 250 * time.Millisecond
	// reportTimeout limits the wait for a controller. reportInterval is the time after which a report that has had no effect is sent again.
	reportTimeout  = 10 * time.Second
	reportInterval = 2 * time.Second
	// maxReportBytes keeps a report well below the size limit of a request's document.
	maxReportBytes = 128 << 10
)

// sealer seals partitions and reports their stop points to the controller. A partition leaves the sealer when the metadata has its stop point.
type sealer struct {
	cfg        *Config
	partitions loop.Mailbox[[]*partition]
	reportedAt map[*partition]time.Time
}

func newSealer(cfg *Config) *sealer {
	return &sealer{cfg: cfg, partitions: loop.NewMailbox[[]*partition](), reportedAt: map[*partition]time.Time{}}
}

func (s *sealer) run(ctx context.Context) {
	var partitions []*partition
	var due <-chan time.Time
	for delay := sealInterval; ; delay = min(delay*3/2, maxSealInterval) {
		select {
		case <-ctx.Done():
			return
		case partitions = <-s.partitions:
			delay = sealInterval
		case <-due:
		}
		s.pass(ctx, partitions)
		if due = nil; len(partitions) > 0 {
			due = time.After(delay)
		}
	}
}

// sealed is a partition whose in-sync replicas have the sealed log.
type sealed struct {
	partition *partition
	report    mirror.SealedPartition
}

// pass advances each partition, and reports those that are sealed.
func (s *sealer) pass(ctx context.Context, partitions []*partition) {
	reportedAt, ready := map[*partition]time.Time{}, map[string][]sealed{}
	for _, p := range partitions {
		if at, found := s.reportedAt[p]; found && time.Since(at) < reportInterval {
			reportedAt[p] = at
			continue
		}
		if report, err := p.seal(); report != nil {
			ready[p.mirror] = append(ready[p.mirror], sealed{p, *report})
		} else {
			p.progress.fail(err)
		}
	}
	for name, all := range ready {
		for len(all) > 0 {
			n := fittingReport(all)
			err := s.report(ctx, name, all[:n])
			for _, one := range all[:n] {
				one.partition.progress.fail(err)
				reportedAt[one.partition] = time.Now()
			}
			all = all[n:]
		}
	}
	s.reportedAt = reportedAt
}

// fittingReport returns how many of the partitions fit in one report.
func fittingReport(all []sealed) int {
	const partitionBytes, transactionBytes = 290, 80 // upper bounds of the encoded sizes
	all, bytes := all[:min(len(all), mirror.MaxReported)], 0
	if n := slices.IndexFunc(all, func(one sealed) bool {
		bytes += partitionBytes + transactionBytes*len(one.report.Aborted)
		return bytes > maxReportBytes
	}); n > 0 {
		return n
	}
	return len(all)
}

func (s *sealer) report(ctx context.Context, name string, partitions []sealed) error {
	r := mirror.Report{Mirror: name}
	for _, one := range partitions {
		r.Sealed = append(r.Sealed, one.report)
	}
	if err := s.cfg.report(ctx, r); err != nil {
		return fmt.Errorf("report the stop point to the active controller: %w", err)
	}
	return nil
}

func (c *Config) report(ctx context.Context, r mirror.Report) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	_, err := rpc.ReportMirror(ctx, c.Controller, r)
	return err
}
