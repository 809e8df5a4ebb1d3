package tiered

import (
	"context"
	"iter"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/tasks"
	"kvorum/integration/sim/internal/sched"
)

// taskKind is a kind of background work. A broker runs at most one task of each kind. Package tasks defines the kinds below tasks.Kinds.
type taskKind int

const (
	copyTask    = taskKind(tasks.Copy)
	expireTask  = taskKind(tasks.Expire)
	releaseTask = taskKind(tasks.Release)
)

const (
	bootstrapTask = taskKind(tasks.Kinds) + iota
	untierTask
	retentionTask
	taskKinds
)

// task is a coroutine, so that it can run the code of a goroutine. Anything can happen while a task is paused.
type task struct {
	w        *world
	next     func() (struct{}, bool)
	stop     func()
	yield    func(struct{}) bool
	resumeAt int
	ctx      context.Context
	cancel   context.CancelFunc
	// confirmed is the image that a controller has confirmed for the task, or nil.
	confirmed *image
	// verified lists the segments whose objects the task has found in the bucket.
	verified []core.SegmentID
}

// taskStopped is the panic value that unwinds the task of a broker that has crashed.
type taskStopped struct{}

func (b *broker) startTask(kind taskKind, run func(*task)) {
	t := &task{w: b.w}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.next, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if p := recover(); p != nil && p != (taskStopped{}) {
				panic(sched.ViolationOf(p)) // The stack is lost outside the coroutine.
			}
		}()
		t.yield = yield
		run(t)
	})
	b.tasks[kind] = t
}

// stepTasks resumes some of the tasks until their next pause.
func (b *broker) stepTasks() {
	for kind, t := range b.tasks {
		if t != nil && t.resumeAt <= b.w.Step && !b.w.Chance(4) {
			b.w.running = t
			if _, running := t.next(); !running {
				b.tasks[kind] = nil
			}
		}
	}
}

func (b *broker) stopTask(kind taskKind) {
	if t := b.tasks[kind]; t != nil {
		b.tasks[kind] = nil
		t.stop()
	}
}

func (b *broker) stopTasks() {
	for kind := range taskKinds {
		b.stopTask(kind)
	}
}

// pause separates two steps of a task.
func (t *task) pause() {
	if w := t.w; w.plan.StallEvery > 0 && !w.Healing && w.Chance(w.plan.StallEvery) {
		t.resumeAt = w.Step + w.Rand.IntN(120)
	}
	t.suspend()
}

func (t *task) suspend() {
	if !t.yield(struct{}{}) {
		panic(taskStopped{})
	}
}

// timeoutSteps limits each wait for __remote_log_metadata.
const timeoutSteps = 20

// await waits for a condition. It returns false after a timeout or if ctx is canceled.
func (t *task) await(ctx context.Context, done func() bool) bool {
	for deadline := t.w.Step + timeoutSteps; !done(); t.suspend() {
		if ctx.Err() != nil || t.w.Step > deadline {
			return false
		}
	}
	return true
}
