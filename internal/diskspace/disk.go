package diskspace

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/clock"
)

const (
	// PollInterval is how often Run measures the disk when space is tight. At 300 MB/s, the throughput of one disk, the smallest automatic threshold cannot be
	// used up between two measurements.
	PollInterval = 200 * time.Millisecond
	// maxPollInterval is the longest time between two measurements.
	maxPollInterval = 5 * time.Second
	// maxWriteRate is an upper bound on the bytes written to a disk per second, and minFileCreateTime is a lower bound on the time needed to create a
	// file.
	maxWriteRate      = 4 << 30
	minFileCreateTime = 10 * time.Microsecond
	// logInterval is the minimum time between two warnings.
	logInterval = time.Minute
	// stalledFor is how long the disk counts as stalled after a write ran out of space. The write retries sooner than that.
	stalledFor = 5 * PollInterval
	// bytesToOpen is the free space that a database needs in order to open.
	bytesToOpen = 1 << 20
)

// Options configures a Disk.
type Options struct {
	Limits Limits
	// StallTimeout is how long an operation may be outstanding before the disk is Unresponsive. 0 disables stall detection and probes.
	StallTimeout time.Duration
	// Measure replaces the package-level Measure in tests.
	Measure func(path string) (Usage, error)
	// Now returns the current time. If nil, time.Now is used.
	Now func() time.Time
	// Logger is required.
	Logger *slog.Logger
}

// Disk monitors the file system of one directory, and manages its reserve file and its reservations. It is safe for concurrent use.
type Disk struct {
	dir string
	o   Options
	now atomic.Pointer[Status]
	// spent is the number of bytes that writers have reported since the last measurement. writeFailed is set if a write has run out of space since then.
	spent       atomic.Int64
	writeFailed atomic.Bool
	// reserved is the sum of the reservations that have not been written yet, and borrowed is Status.Borrowed.
	reserved, borrowed atomic.Int64
	// granting serializes new reservations, and is acquired before mu.
	granting sync.Mutex
	// wake (capacity 1) makes Run measure soon. changed is closed and replaced when the state changes.
	wake    chan struct{}
	changed atomic.Pointer[chan struct{}]

	// Stall detection must not depend on mu, which is held during I/O.
	operations   operations
	unresponsive atomic.Bool
	directories  atomic.Pointer[[]string] // dir and the directories that Covers has accepted; copy-on-write

	mu            sync.Mutex // held during a measurement, which is short unless the reserve must be written
	state         State      // state based on free bytes
	files         State      // state based on free inodes
	reserve       reserve
	rate          writeRate
	history       freeHistory
	wanted        demand
	lastWarning   time.Time     // when the last warning was logged
	problemLogged bool          // whether the current problem has been logged
	retry         time.Time     // when to retry growing the reserve after an error
	stalled       time.Time     // when a write last ran out of space and none could be freed
	pause         time.Duration // time until Run must measure again
}

// Status is the result of a Disk's latest measurement.
type Status struct {
	Directory string `json:"directory"`
	State     State  `json:"state"`
	// Stalled reports that writes are waiting for free space.
	Stalled bool `json:"stalled,omitempty"`
	// Unresponsive reports that an operation has been outstanding for the stall timeout. Only Disk.Status sets it.
	Unresponsive bool `json:"unresponsive,omitempty"`
	// Free and Total are the file system's free and total bytes. Client writes are rejected below MinFree and accepted again once NeedFree bytes are
	// free. Reserve is the size of the reserve file.
	Free     int64 `json:"free_bytes"`
	Total    int64 `json:"total_bytes"`
	MinFree  int64 `json:"min_free_bytes"`
	NeedFree int64 `json:"need_free_bytes"`
	Reserve  int64 `json:"reserve_bytes"`
	// FreeFiles, Files and NeedFiles count inodes. They are set only if inodes are running out.
	FreeFiles int64 `json:"free_files,omitempty"`
	Files     int64 `json:"total_files,omitempty"`
	NeedFiles int64 `json:"need_free_files,omitempty"`
	// Reserved is the part of Free that is promised to background work. Wanted is the largest reservation that was refused recently.
	Reserved int64 `json:"-"`
	Wanted   int64 `json:"-"`
	// Borrowed is the space that rewrites have reserved or written, and will give back.
	Borrowed int64 `json:"-"`
	// Growth covers up to 15 minutes.
	Growth Growth `json:"-"`

	// critical is the free space below which the disk is Full.
	critical int64
}

// Open starts monitoring the disk of dir, which must exist, and measures it once. Later measurements happen only on demand or in Run. The reserve is
// allocated by the next measurement, because on a file system where it has to be written out, that takes longer than the rest of startup.
func Open(dir string, o Options) (*Disk, error) {
	if o.Measure == nil {
		o.Measure = Measure
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	r, err := openReserve(dir)
	if err != nil {
		return nil, err
	}
	d := &Disk{dir: dir, o: o, reserve: r, wake: make(chan struct{}, 1), pause: PollInterval}
	changed := make(chan struct{})
	d.changed.Store(&changed)
	d.directories.Store(&[]string{dir})
	d.operations.started = make(chan struct{}, 1)
	if r.known && r.held == 0 {
		d.state = Full // the reserve was released and has not been allocated again
	}
	d.now.Store(&Status{Directory: dir, State: d.state})
	d.refresh(false)
	return d, nil
}

// Covers reports whether dir is on the disk that d monitors. If so, d serves both directories, and any reserve file in dir is removed, because a
// second reserve would only waste space.
func (d *Disk) Covers(dir string) (bool, error) {
	if dir == d.dir {
		return true, nil
	}
	if !same(dir, d.dir) {
		return false, nil
	}
	d.mu.Lock()
	if known := *d.directories.Load(); !slices.Contains(known, dir) {
		known = append(slices.Clone(known), dir)
		d.directories.Store(&known)
	}
	d.mu.Unlock()
	r, err := openReserve(dir)
	return true, errors.Join(err, r.remove())
}

// Run measures the disk until ctx is done. The interval is 200 ms, or up to 5 s while there is so much free space that the disk cannot fill up
// sooner. Run also detects stalls.
func (d *Disk) Run(ctx context.Context) error {
	if d.o.StallTimeout > 0 {
		probe := &probeFile{dir: d.dir}
		defer probe.close()
		var detection sync.WaitGroup
		defer detection.Wait()
		detection.Go(func() { d.watchOperations(ctx) })
		detection.Go(func() { d.probeWhileIdle(ctx, probe.write) })
	}
	timer := time.NewTimer(PollInterval)
	defer timer.Stop()
	due := time.Now().Add(PollInterval)
	for {
		pause := PollInterval
		select {
		case <-timer.C:
			d.Refresh()
			d.mu.Lock()
			pause = d.pause
			d.mu.Unlock()
		case <-d.wake:
			if time.Until(due) <= PollInterval {
				continue // frequent wake-ups must not postpone the measurement
			}
		case <-ctx.Done():
			return nil
		}
		due = time.Now().Add(pause)
		timer.Reset(pause)
	}
}

// Changed returns a channel that is closed when the status's State, Stalled or Unresponsive changes.
func (d *Disk) Changed() <-chan struct{} { return *d.changed.Load() }

func (d *Disk) notifyChanged() {
	changed := make(chan struct{})
	close(*d.changed.Swap(&changed))
}

// pollSoon makes Run measure the disk within the shortest poll interval.
func (d *Disk) pollSoon() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// pollInterval returns how long the free space is certain to last, however fast other processes write. This process reports its own writes as they
// happen.
func (s *Status) pollInterval(u Usage) time.Duration {
	if s.State != Enough || s.Stalled {
		return PollInterval
	}
	left := time.Duration(float64(s.Available()-s.MinFree) / maxWriteRate * float64(time.Second))
	if few := u.minFiles(); few > 0 {
		left = min(left, time.Duration(min(u.FreeFiles-few, int64(maxPollInterval/minFileCreateTime)))*minFileCreateTime)
	}
	return min(max(left, PollInterval), maxPollInterval)
}

// Status returns the latest measurement. It costs two atomic loads and never blocks.
func (d *Disk) Status() Status {
	s := *d.now.Load()
	s.Unresponsive = d.unresponsive.Load()
	return s
}

// RecordWrite records that the caller is about to write the given number of bytes, and returns the status. It measures the disk again if a limit may have
// been crossed since the last measurement, because a small disk can fill up faster than Run polls.
func (d *Disk) RecordWrite(bytes int64) Status {
	s := d.now.Load()
	left := s.Available() - d.spent.Add(bytes)
	if s.State == Enough && left < s.MinFree || s.State == Low && left < s.critical {
		return d.Refresh()
	}
	return *s
}

// RecordNoSpace records that a write ran out of space. The next measurement treats the disk as having been full, whatever its previous state.
func (d *Disk) RecordNoSpace() {
	d.writeFailed.Store(true)
	d.pollSoon()
}

// Refresh measures the disk, releases or reallocates the reserve, and returns the new status. Call it immediately after a write runs out of space.
func (d *Disk) Refresh() Status { return d.refresh(true) }

// refresh measures the disk and updates the status. The reserve may grow only if take is set.
func (d *Disk) refresh(take bool) Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.o.Now()
	written := d.spent.Swap(0)
	if d.state != Enough { // The retries of rejected producers must not keep the threshold high.
		written = 0
	}
	d.rate.record(now, written)
	reserved, borrowed := d.reserved.Load(), d.borrowed.Load() // A write between these loads and the measurement counts twice, which is the safe side.
	u, err := d.o.Measure(d.dir)
	if err != nil {
		d.warn("cannot measure disk usage", "directory", d.dir, "error", err)
		return d.Status()
	}
	l, held, available := d.o.Limits.at(u.Total, d.rate.peak), d.reserve.held, u
	available.Free -= reserved
	d.state = d.next(l, available)
	if err := d.adjustReserve(l, available, take); err != nil {
		d.retry = now.Add(logInterval)
		d.warn("cannot allocate or release the disk space reserve", "error", err)
	}
	u.Free += held - d.reserve.held // space that the reserve has just allocated is no longer free
	s := &Status{
		Directory: d.dir, State: d.state, Stalled: !d.stalled.IsZero() && now.Sub(d.stalled) < stalledFor, Free: u.Free, Total: u.Total,
		MinFree: l.MinFree, NeedFree: l.Resume() + l.missing(d.reserve.held), Reserve: d.reserve.held,
		Reserved: reserved, Borrowed: borrowed, Wanted: d.wanted.at(now), Growth: d.history.record(now, u.Free+d.reserve.held), critical: l.critical(),
	}
	d.checkInodes(s, u)
	d.pause = s.pollInterval(u)
	before := d.now.Swap(s)
	if before.State != s.State || before.Stalled != s.Stalled {
		d.notifyChanged()
		d.pollSoon()
	}
	d.log(s)
	return *s
}

// WaitToRetry is called by a write that ran out of space and retries until it succeeds. It returns when the next attempt is due, which is immediately if
// it could release the reserve. The disk is reported as Stalled until one second after the last call that had to wait.
func (d *Disk) WaitToRetry() {
	if !d.noFiles() && d.releaseReserve() {
		return
	}
	d.mu.Lock()
	d.stalled = d.o.Now()
	d.mu.Unlock()
	d.RecordNoSpace()
	d.Refresh()
	time.Sleep(PollInterval)
}

// releaseReserve releases the reserve regardless of the measured free space, because a quota may be exhausted before the disk is full. It reports
// whether it released anything.
func (d *Disk) releaseReserve() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.reserve.held == 0 {
		return false
	}
	d.state = Full
	return d.reserve.resize(0) == nil
}

// WaitForSpace waits until there is enough free space to open a database. If ctx is done first, the error describes the shortage.
func (d *Disk) WaitForSpace(ctx context.Context) error {
	for {
		s := d.refresh(false)
		if s.opens() || !s.LowOnInodes() && d.releaseReserve() {
			return nil
		}
		d.mu.Lock()
		d.stalled = d.o.Now()
		d.mu.Unlock()
		if !clock.Sleep(ctx, PollInterval) {
			return fmt.Errorf("%s: %w", d.Refresh().Problem(), context.Cause(ctx))
		}
	}
}

// next returns the next state. A disk that has never had space for its reserve is exempt from the limits, so that an upgrade does not reject writes
// that were accepted before. Only a quarter of the critical threshold, which is too little for any log to use, is kept free: with no space at all,
// even deleting a topic to free space would fail.
func (d *Disk) next(l Limits, u Usage) State {
	was := d.state
	if d.writeFailed.Swap(false) {
		was = Full
	}
	if l.Reserve > 0 && !d.reserve.known && was == Enough && u.Free >= l.critical()/4 {
		return Enough
	}
	return l.Next(was, u, d.reserve.held)
}

// adjustReserve resizes the reserve to match the state. The reserve may grow only if take is set.
func (d *Disk) adjustReserve(l Limits, u Usage, take bool) error {
	switch {
	case l.Reserve == 0:
		return d.reserve.remove()
	case d.state == Full && d.reserve.held > 0:
		return d.reserve.resize(0)
	case d.reserve.held > l.Reserve:
		return d.reserve.resize(l.Reserve)
	case take && d.state == Enough && l.spare(u, d.reserve.held) && !d.o.Now().Before(d.retry):
		return d.reserve.resize(l.Reserve)
	}
	return nil
}

// log warns about a current problem, and logs once when the problem is resolved.
func (d *Disk) log(s *Status) {
	if problem := s.Problem(); problem != "" {
		d.problemLogged = d.warn(problem) || d.problemLogged
	} else if d.problemLogged {
		d.problemLogged = false
		d.o.Logger.Info("disk has enough free space again", "directory", d.dir, "free", Size(s.Free))
	}
}

// warn logs a warning unless one was logged within the last minute, and reports whether it did.
func (d *Disk) warn(text string, args ...any) bool {
	now := d.o.Now()
	if !d.lastWarning.IsZero() && now.Sub(d.lastWarning) < logInterval {
		return false
	}
	d.lastWarning = now
	d.o.Logger.Warn(text, args...)
	return true
}

// Problem describes which disk is stalled, or is low or full and how much space it needs. It returns "" for a healthy disk.
func (s Status) Problem() string {
	state := s.State.String()
	switch {
	case s.Unresponsive:
		return fmt.Sprintf("the disk of %s is stalled: writes do not complete; %s", s.Directory, stallRemedy)
	case s.Stalled:
		state = "full and writes are stalled"
	case s.State == Enough:
		return ""
	}
	if s.LowOnInodes() {
		return s.fileProblem(state)
	}
	return fmt.Sprintf("the disk of %s is %s: %s of %s free, %s needed; free up space or enlarge the disk",
		s.Directory, state, Size(s.Free), Size(s.Total), Size(max(s.NeedFree, bytesToOpen)))
}

// Size formats a byte count in human-readable units.
func Size(bytes int64) string {
	for _, u := range []struct {
		name string
		size int64
	}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}} {
		if bytes >= u.size {
			return fmt.Sprintf("%.1f %s", float64(bytes)/float64(u.size), u.name)
		}
	}
	return fmt.Sprintf("%d bytes", bytes)
}
