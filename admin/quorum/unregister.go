package quorum

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// UnregisterController removes a controller's registration, which requires metadata.version 4.4-IV2. A running controller registers again. a.Brokers
// are controller addresses if controllers is set, and broker addresses otherwise.
func UnregisterController(ctx context.Context, a connection.Access, id kafka.NodeID, controllers bool) error {
	return controllerError(unregister(ctx, a.Internal(), id, controllers))
}

// unregister implements UnregisterController and returns errors that carry their Kafka error code.
func unregister(ctx context.Context, a conn.Access, id kafka.NodeID, controllers bool) error {
	for {
		err := sendToActive(ctx, a, controllers, func(node string, timeout time.Duration) (errcode.Code, *string, error) {
			req := kmsg.NewPtrUnregisterControllerRequest()
			req.ControllerID = int32(id)
			resp, err := conn.Send[*kmsg.UnregisterControllerResponse](ctx, node, timeout, req, a.ConnectOptions()...)
			if err != nil {
				return errcode.None, nil, err
			}
			return errcode.Code(resp.ErrorCode), resp.ErrorMessage, nil
		})
		if code := errcode.CodeOf(err); code != errcode.NotController && code != errcode.NotLeaderOrFollower || !clock.Sleep(ctx, RetryBackoff) {
			return err
		}
	}
}
