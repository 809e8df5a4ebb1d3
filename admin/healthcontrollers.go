package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/diskspace"
	"kvorum/internal/problem"
)

// controllerProbeTimeout is the timeout for direct requests to a controller. It is short because many clients cannot reach the controllers at all.
const controllerProbeTimeout = 2 * time.Second

// checkControllerDisks finds dedicated controllers that are low on disk space. It skips Apache Kafka controllers, which do not report disk usage,
// and controllers that this client cannot reach. Combined nodes are checked as brokers.
func (c *Cluster) checkControllerDisks(ctx context.Context, controllers []BrokerInfo) []Finding {
	found := make([]*Finding, len(controllers))
	eachBroker(controllers, func(i int, b *BrokerInfo) {
		if d := controllerDisk(ctx, b.address(), c.access.connectOptions()...); d != nil {
			found[i] = controllerDiskFinding(b.ID, d, c.diskLimits(ctx, b))
		}
	})
	var all []Finding
	for _, f := range found {
		if f != nil {
			all = append(all, *f)
		}
	}
	return all
}

// controllerDisk returns a controller's disk usage, or nil if the controller does not report it.
func controllerDisk(ctx context.Context, address string, more ...kgo.Opt) *kmsg.DescribeLogDirsResponseDir {
	dirs := logDirs(ctx, address, controllerProbeTimeout, more...)
	if len(dirs) != 1 {
		return nil
	}
	return &dirs[0]
}

// withCauses replaces the errors of controllers that know of no active controller with the cause, if they report one.
func (a Access) withCauses(ctx context.Context, failed []error) []error {
	causes := slices.Clone(failed)
	var wg sync.WaitGroup
	for i, err := range failed {
		var none *NoController
		if !errors.As(err, &none) {
			continue
		}
		wg.Go(func() {
			if cause := a.whyNotElecting(ctx, a.Brokers[i]); cause != "" {
				causes[i] = &NoController{Said: cause}
			}
		})
	}
	wg.Wait()
	return causes
}

// whyNotElecting returns what keeps a running controller out of elections, or "" if it reports nothing.
func (a Access) whyNotElecting(ctx context.Context, address string) string {
	if d := controllerDisk(ctx, address, a.connectOptions()...); d != nil && diskFinding(0, d, limitsOf(defaultLimits())) != nil {
		return "running, but low on disk space: " + freeOf(d) + " for " + d.Dir
	}
	problems, _ := a.controllerProblems(ctx, address) // The caller has a less specific error.
	for _, p := range problems {
		if p.Kind == problem.ControllerRestored {
			return p.Summary + "; " + p.Remedy
		}
	}
	return ""
}

// controllerDiskFinding returns the finding for a controller's disk, or nil if the disk has enough space.
func controllerDiskFinding(controller int32, d *kmsg.DescribeLogDirsResponseDir, limits diskspace.Limits) *Finding {
	f := diskFinding(controller, d, limits)
	if f == nil {
		return nil
	}
	return &Finding{
		Of: OfControllers, Partitions: []string{},
		Problem: fmt.Sprintf("controller %d is low on disk space: %s for %s", controller, freeOf(d), d.Dir),
		Meaning: "the controller gives up leadership and falls behind, or will soon; metadata changes require a majority of controllers that can write",
		Remedy:  "free up disk space or enlarge the disk; the controller resumes automatically",
	}
}
