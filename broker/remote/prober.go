package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/remote/bucket"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

const (
	// probeInterval is the longest time between two checks of an available bucket, and retryInterval the time between checks of an unavailable one.
	probeInterval = 10 * time.Second
	retryInterval = time.Second
	// probeTimeout is how long a check may take before the bucket counts as unavailable.
	probeTimeout = 15 * time.Second
	probeContent = "kvorum writes and reads this object to check the bucket.\n"
)

var (
	errProbeTimeout = fmt.Errorf("no response within %s", probeTimeout)
	// errUnchecked is the state at startup. Otherwise a restart would hide an outage, or wrong credentials, until the first check has failed.
	errUnchecked = errors.New("the first check has not finished")
)

// prober checks whether the bucket is available, so that health checks also detect an outage or expired credentials while there is nothing to copy. It
// writes its object only at startup and after a failure, because writes cost more than reads and accumulate in a versioned bucket.
type prober struct {
	cfg     Config
	wake    chan struct{}
	state   atomic.Pointer[probeState]
	sharers sharers
}

// probeState is the result of the latest check.
type probeState struct {
	err error
	// reachable is true if the bucket responds to reads, which a full bucket still does.
	reachable bool
	// misplaced is the error of the latest check that found the location to be wrong, until a later check confirms it. An outage does not clear it.
	misplaced error
	// located is true if the check has compared the location with the catalog.
	located bool
	// deadline is the time by which the running check must end, or zero. A hung network mount ignores the check's context.
	deadline time.Time
}

func newProber(cfg Config) *prober {
	p := &prober{cfg: cfg, wake: make(chan struct{}, 1), sharers: sharers{found: map[kafka.BrokerID]bool{}}}
	p.state.Store(&probeState{err: errUnchecked})
	return p
}

// key returns the key of a broker's probe object.
func (p *prober) key(id kafka.BrokerID) string {
	return fmt.Sprintf("%skvorum/probe/%d", p.cfg.Objects.Prefix, id)
}

// err returns why the bucket is unavailable, or nil if it is available.
func (p *prober) err() error {
	s := p.state.Load()
	if !s.deadline.IsZero() && time.Now().After(s.deadline) {
		return errProbeTimeout
	}
	return s.err
}

// up reports whether the bucket accepts uploads.
func (p *prober) up() bool { return p.err() == nil }

// reachable reports whether deletions may be attempted. They must not depend on writes, because only a deletion makes space in a full bucket.
func (p *prober) reachable() bool { return p.state.Load().reachable && p.err() != errProbeTimeout }

// misplaced reports whether the location is wrong or has lost its segments. The segments in the catalog may then have no remote copy.
func (p *prober) misplaced() bool { return p.state.Load().misplaced != nil }

// checkNow requests a check that includes a write.
func (p *prober) checkNow() { loop.Wake(p.wake) }

func (p *prober) run(ctx context.Context, confirmLocation func(context.Context) error) {
	for write := true; ; {
		before := *p.state.Load()
		before.deadline = time.Now().Add(probeTimeout)
		p.state.Store(&before)
		after := p.check(ctx, write, before.misplaced, confirmLocation)
		if ctx.Err() != nil {
			return
		}
		p.state.Store(&after)
		err := after.err
		switch {
		case err != nil && (before.err == nil || errors.Is(before.err, errUnchecked)):
			p.cfg.Logger.Error("remote storage is unavailable", "bucket", p.cfg.StoreName, "error", err)
		case err == nil && before.err != nil:
			p.cfg.Logger.Info("remote storage is available", "bucket", p.cfg.StoreName)
		}
		if write = err != nil; !clock.Sleep(ctx, retryInterval) {
			return
		}
		if err == nil {
			elapsed := loop.Await(ctx, clock.System, p.wake, max(0, min(p.cfg.Interval, probeInterval)-retryInterval))
			write = !elapsed
		}
	}
}

// check tests the access to the bucket, and then its location. A wrong location counts as unreachable, because a deletion there would succeed without
// deleting the segment.
func (p *prober) check(ctx context.Context, write bool, misplaced error, confirmLocation func(context.Context) error) probeState {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	reachable, err := p.checkAccess(ctx, write)
	located := false
	if errors.Is(err, bucket.ErrNoBucket) {
		misplaced = err
	} else if reachable { // A location that rejects writes can also be wrong.
		locationErr := confirmLocation(ctx)
		switch located = !errors.Is(locationErr, errCatalogLoading); {
		case locationErr == nil, errors.Is(locationErr, errNotShared):
			misplaced = locationErr // A failed write takes precedence, because it may explain why the other brokers' probe objects are missing.
		case errors.Is(locationErr, errNoHistory), foreign(locationErr):
			misplaced, err = locationErr, locationErr
		case errors.Is(locationErr, errUnconfirmed):
			// Only some objects are unreadable, so the previous result holds. The auditor reports them, and uploads confirm the location themselves.
		default:
			reachable, err = false, cmp.Or(err, locationErr)
		}
		err = cmp.Or(err, misplaced)
	}
	if err != nil && ctx.Err() != nil {
		reachable, err = false, errProbeTimeout
	}
	return probeState{err: err, reachable: reachable && misplaced == nil, misplaced: misplaced, located: located}
}

// checkAccess reads the broker's probe object, and writes it if requested or if the read fails.
func (p *prober) checkAccess(ctx context.Context, write bool) (reachable bool, err error) {
	if !write && p.read(ctx, p.cfg.Self) == nil {
		return true, nil
	}
	writeErr := p.cfg.Store.Put(ctx, p.key(p.cfg.Self), strings.NewReader(probeContent), int64(len(probeContent)))
	readErr := p.read(ctx, p.cfg.Self)
	return readErr == nil || writeErr != nil && errors.Is(readErr, bucket.ErrNotFound), cmp.Or(writeErr, readErr)
}

func (p *prober) read(ctx context.Context, id kafka.BrokerID) error {
	body, err := p.cfg.Store.Get(ctx, p.key(id), 0, int64(len(probeContent)))
	if err != nil {
		return err
	}
	defer body.Close()
	content, err := readall.From(body, int64(len(probeContent)))
	if err == nil && string(content) != probeContent {
		return fmt.Errorf("object %s does not have the content that was written to it", p.key(id))
	}
	return err
}
