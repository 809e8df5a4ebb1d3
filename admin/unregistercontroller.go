package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// UnregisterController removes a controller's registration, which requires metadata.version 4.4-IV2. A running controller registers again. a.Brokers
// are controller addresses if controllers is set, and broker addresses otherwise.
func (a Access) UnregisterController(ctx context.Context, id kafka.NodeID, controllers bool) error {
	return controllerError(a.unregister(ctx, id, controllers))
}

// unregister implements UnregisterController and returns errors that carry their Kafka error code.
func (a Access) unregister(ctx context.Context, id kafka.NodeID, controllers bool) error {
	for {
		err := a.sendToActive(ctx, controllers, func(node string, timeout time.Duration) (errcode.Code, *string, error) {
			req := kmsg.NewPtrUnregisterControllerRequest()
			req.ControllerID = int32(id)
			resp, err := sendRequest[*kmsg.UnregisterControllerResponse](ctx, node, timeout, req, a.connectOptions()...)
			if err != nil {
				return errcode.None, nil, err
			}
			return errcode.Code(resp.ErrorCode), resp.ErrorMessage, nil
		})
		if code := errcode.CodeOf(err); code != errcode.NotController && code != errcode.NotLeaderOrFollower || !clock.Sleep(ctx, quorumRetryBackoff) {
			return err
		}
	}
}
