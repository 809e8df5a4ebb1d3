package admin

import (
	"context"
	stderrors "errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/diskspace"
	"kvorum/internal/problem"
)

// reachTime is how long a controller may take: many clients cannot reach them at all, and
// wait for nothing.
const reachTime = 2 * time.Second

// lookAtControllerDisks finds controllers with hardly any room. kvorum's tell how full their
// disks are; of Apache's, and of those that this client cannot reach, nothing is said. A
// node that is a broker, too, has told of its disks as one, and is not among them.
func (c *Cluster) lookAtControllerDisks(ctx context.Context, controllers []BrokerInfo) []Finding {
	found := make([]*Finding, len(controllers))
	eachBroker(controllers, func(i int, b *BrokerInfo) {
		if d := controllerDisk(ctx, b.address(), c.access.reach()...); d != nil {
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

// controllerDisk asks a controller for its disk; nil: it does not tell.
func controllerDisk(ctx context.Context, address string, more ...kgo.Opt) *kmsg.DescribeLogDirsResponseDir {
	dirs := logDirs(ctx, address, reachTime, more...)
	if len(dirs) != 1 {
		return nil
	}
	return &dirs[0]
}

// withCauses replaces the errors of controllers that know of no active controller with the cause, if they report one.
func (a Access) withCauses(ctx context.Context, failed []error) []error {
	said := slices.Clone(failed)
	var asked sync.WaitGroup
	for i, err := range failed {
		var none *NoController
		if !stderrors.As(err, &none) {
			continue
		}
		asked.Go(func() {
			if cause := a.whyNotElecting(ctx, a.Brokers[i]); cause != "" {
				said[i] = &NoController{Said: cause}
			}
		})
	}
	asked.Wait()
	return said
}

// whyNotElecting returns what keeps a running controller out of elections, or "" if it reports nothing.
func (a Access) whyNotElecting(ctx context.Context, address string) string {
	if d := controllerDisk(ctx, address, a.reach()...); d != nil && diskFinding(0, d, limitsOf(defaultLimits())) != nil {
		return "it runs, and its disk is full: " + freeOf(d) + " for " + d.Dir
	}
	problems, _ := a.controllerProblems(ctx, address) // The caller has a less specific error.
	for _, p := range problems {
		if p.Kind == problem.ControllerRestored {
			return p.Summary + "; " + p.Remedy
		}
	}
	return ""
}

// controllerDiskFinding judges the disk of a controller; nil: it has room.
func controllerDiskFinding(controller int32, d *kmsg.DescribeLogDirsResponseDir, limits diskspace.Limits) *Finding {
	f := diskFinding(controller, d, limits)
	if f == nil {
		return nil
	}
	return &Finding{
		Of: OfControllers, Partitions: []string{},
		Problem: fmt.Sprintf("the disk of controller %d is full: %s for %s", controller, freeOf(d), d.Dir),
		Meaning: "it leaves the lead to others and falls behind, or will soon; without a majority that can write nothing is created or changed",
		Remedy:  "make room on the disk, or enlarge it: the controller goes on by itself",
	}
}
