package faults

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/security/link"
)

const (
	reportInterval = protocol.FaultReportIntervalMs * time.Millisecond
	// reportTimeout limits one report, including the connection setup.
	reportTimeout = 2 * time.Second
	// unsupportedRetry is how long to wait before querying again whether a controller accepts reports. It may have been upgraded by then.
	unsupportedRetry = 10 * time.Second
)

// errUnsupported means that a controller runs Apache Kafka.
var errUnsupported = errors.New("the controller does not support fault reports")

// reporters sends fault reports to every controller independently. A broker whose disk is stalled may not learn which controller is active, and the
// controller that it knows may be the machine that has failed.
type reporters struct {
	options link.Options
	logger  *slog.Logger
	current func() protocol.FaultReport
	work    *sync.WaitGroup // owns the goroutines
	running sync.Map        // the set of endpoints that have a goroutine
}

// start starts reporting to each controller that is not receiving reports yet.
func (r *reporters) start(ctx context.Context, controllers []kafka.Endpoint) {
	for _, to := range controllers {
		if _, running := r.running.LoadOrStore(to, nil); running {
			continue
		}
		r.work.Go(func() {
			defer r.running.Delete(to)
			err := r.reportTo(ctx, to)
			if err != nil {
				r.logger.Debug("cannot report faults to a controller", "error", err)
			}
			if errors.Is(err, errUnsupported) {
				clock.Sleep(ctx, unsupportedRetry)
			}
		})
	}
}

// reportTo repeats the current report until the connection fails or it has sent an empty report, which withdraws the earlier ones.
func (r *reporters) reportTo(ctx context.Context, to kafka.Endpoint) error {
	conn, err := r.connect(ctx, to)
	if err != nil {
		return err
	}
	defer conn.Close()
	for {
		report := r.current()
		attempt, cancel := context.WithTimeout(ctx, reportTimeout)
		_, err := conn.Do(attempt, report.Request()) // a standby rejects the report, but may be active by the next one
		cancel()
		if err != nil || report.Empty() || !clock.Sleep(ctx, reportInterval) {
			return err
		}
	}
}

// connect opens a connection to a controller that supports ReportFaults. Any other controller would log the request as an error.
func (r *reporters) connect(ctx context.Context, to kafka.Endpoint) (*link.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	options := r.options
	options.Negotiate = false // the list of API versions omits kvorum-specific requests
	conn, err := link.Open(ctx, to, options)
	if err != nil {
		return nil, err
	}
	req := link.NewAPIVersionsRequest()
	protocol.QueryOwnRequests(&req.UnknownTags)
	resp, err := conn.Do(ctx, req)
	if err == nil && !protocol.ServesOwnRequest(&resp.(*kmsg.ApiVersionsResponse).UnknownTags, protocol.KeyReportFaults) {
		err = errUnsupported
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
