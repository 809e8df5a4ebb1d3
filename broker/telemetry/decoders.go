package telemetry

import (
	"context"
	"hash/crc32"
	"runtime"
	"sync"

	"kvorum/broker/telemetry/payload"
)

const (
	// maxDecoders limits the payloads that are decoded concurrently, each of which can need about 25 times telemetry.max.bytes of memory.
	maxDecoders = 4
	// ownerQueues is the number of queues for pushes. Owners whose names have the same hash share a queue.
	ownerQueues = 256
)

// decoders limits the CPU and memory that decoding uses. The push interval does not limit them, because a client can use a new instance ID for each
// push. A push that waits also delays the later requests of its connection, so one owner must not be able to fill the queue for all others.
type decoders struct {
	// queues admit one push of each owner at a time to slots.
	queues  [ownerQueues]chan struct{}
	slots   chan struct{}
	buffers sync.Pool
}

func newDecoders() *decoders {
	d := &decoders{slots: make(chan struct{}, min(maxDecoders, runtime.GOMAXPROCS(0))), buffers: sync.Pool{New: func() any { return new(payload.Buffer) }}}
	for i := range d.queues {
		d.queues[i] = make(chan struct{}, 1)
	}
	return d
}

// run waits for a free slot, and calls decode with a decompression buffer.
func (d *decoders) run(decode func(buffer *payload.Buffer)) {
	d.slots <- struct{}{}
	defer func() { <-d.slots }()
	buffer := d.buffers.Get().(*payload.Buffer)
	defer d.buffers.Put(buffer)
	decode(buffer)
}

// runFor is like run, but first waits for the earlier calls of the same owner. It returns false without calling decode if ctx is canceled during
// that wait.
func (d *decoders) runFor(ctx context.Context, owner string, decode func(buffer *payload.Buffer)) bool {
	queue := d.queues[crc32.ChecksumIEEE([]byte(owner))%ownerQueues]
	select {
	case queue <- struct{}{}:
	default:
		select {
		case queue <- struct{}{}:
		case <-ctx.Done():
			return false
		}
	}
	defer func() { <-queue }()
	d.run(decode)
	return true
}
