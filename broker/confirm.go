package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/rpc"
	"kvorum/internal/clock"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// confirmRetry is the pause before another request to a controller that cannot confirm the metadata yet.
const confirmRetry = 100 * time.Millisecond

// confirmMetadata returns once this broker has applied all metadata that was committed before the call, or when ctx is done. The caller selects what to
// delete before the call, and checks afterward that the selection still holds at the time in the result.
//
// Controllers that run Apache Kafka cannot confirm anything. The broker then trusts its image and its clock, as they expect.
func (b *Broker) confirmMetadata(ctx context.Context) (deletion.Confirmation, error) {
	own := deletion.Clock{Node: b.cfg.Node.ID, NowMs: time.Now().UnixMilli(), JumpMs: b.jumps.Ms()}
	confirmation, err := b.requestConfirmation(ctx)
	for errcode.CodeOf(err) == errcode.RequestTimedOut && clock.Sleep(ctx, confirmRetry) {
		confirmation, err = b.requestConfirmation(ctx)
	}
	switch {
	case errors.Is(err, errCannotConfirm):
		assumed := deletion.Confirm(own, nil)
		assumed.Assumed = true
		return assumed, nil
	// The image of a broker that has started without a quorum may be arbitrarily old.
	case err != nil && !b.replicas.Unconfirmed() && b.visible.Load().OnlyForeignControllers():
		return deletion.Confirmation{}, fmt.Errorf("%w: %w", deletion.ErrLegacyControllers, err)
	case err != nil:
		return deletion.Confirmation{}, err
	}
	if err := b.visible.Wait(ctx, func(im *image.Image) bool { return im.At().Offset >= confirmation.Offset }); err != nil {
		return deletion.Confirmation{}, fmt.Errorf("wait until this broker has applied the metadata log: %w", err)
	}
	var reported []deletion.Clock
	for _, c := range confirmation.Clocks {
		reported = append(reported, deletion.Clock(c))
	}
	return deletion.Confirm(own, reported), nil
}

// errCannotConfirm means that the active controller does not serve ConfirmMetadata.
var errCannotConfirm = errors.New("the active controller does not support ConfirmMetadata")

// requestConfirmation checks first that the active controller knows the request, because any other would close the connection.
func (b *Broker) requestConfirmation(ctx context.Context) (protocol.MetadataConfirmation, error) {
	served, err := rpc.Serves(ctx, b.requests.Do, protocol.KeyConfirmMetadata)
	if !served {
		return protocol.MetadataConfirmation{}, cmp.Or(err, errCannotConfirm)
	}
	resp, err := b.requests.Do(ctx, protocol.ConfirmationQuery{Node: b.cfg.Node.ID}.Request())
	if err != nil {
		return protocol.MetadataConfirmation{}, err
	}
	return protocol.ReadMetadataConfirmation(resp.(*protocol.DocumentResponse))
}
