package ledger

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/internal/rpc"
	"kvorum/internal/clock"
	"kvorum/protocol"
	"kvorum/protocol/loss"
)

// retryInterval is the pause after a failure to store or to report, and the timeout of a report.
const retryInterval = 5 * time.Second

// Send sends a request to the active controller.
type Send func(context.Context, kmsg.Request) (kmsg.Response, error)

// OnStop makes Run call last before it returns. That is the last moment at which a broker can store a loss, and it serves no requests any more.
func (l *Ledger) OnStop(last func()) { l.last.Store(&last) }

// Run stores every change and hands the losses to the active controller, until ctx is done.
func (l *Ledger) Run(ctx context.Context, send Send, c clock.Clock) {
	for timeout := loop.Forever; ctx.Err() == nil; {
		loop.Await(ctx, c, l.wake, timeout)
		if timeout = loop.Forever; !l.Save() {
			timeout = retryInterval
		}
		if err := l.HandOver(ctx, send); err != nil {
			l.log.Debug("cannot report losses to the controllers", "error", err) // Health reports them in the meantime.
			timeout = retryInterval
		}
	}
	if last := l.last.Load(); last != nil {
		(*last)()
	}
	l.Save()
}

// HandOver makes one attempt to move the losses to the active controller.
func (l *Ledger) HandOver(ctx context.Context, send Send) error {
	for batch := range slices.Chunk(l.Kept(), loss.MaxPerRequest) {
		if err := report(ctx, send, batch); err != nil {
			return err
		}
		l.remove(batch)
	}
	return nil
}

// report checks first that the active controller knows the request, because any other would close the connection.
func report(ctx context.Context, send Send, batch []loss.Loss) error {
	ctx, cancel := context.WithTimeout(ctx, retryInterval)
	defer cancel()
	if served, err := rpc.Serves(ctx, send, protocol.KeyReportLosses); !served {
		return cmp.Or(err, errors.New("the active controller does not record losses"))
	}
	_, err := rpc.Document(ctx, send, protocol.KeyReportLosses, "", loss.Report{Losses: batch}, nil)
	return err
}
