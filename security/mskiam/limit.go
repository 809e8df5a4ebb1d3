package mskiam

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"kvorum/internal/bounded/readall"
)

// maxResponseBytes limits a response of a credential source or a broker. Temporary credentials have a few KiB.
const maxResponseBytes = 256 << 10

// limitResponses keeps the SDK from reading a response of any size into memory. A wrapped HTTP client cannot do that, because the SDK applies
// AWS_CA_BUNDLE only to its own type of client.
func limitResponses(stack *middleware.Stack) error {
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("LimitResponse", limitResponse), middleware.After)
}

func limitResponse(
	ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler,
) (middleware.DeserializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleDeserialize(ctx, in)
	resp, ok := out.RawResponse.(*smithyhttp.Response)
	if err != nil || !ok {
		return out, metadata, err
	}
	defer resp.Body.Close()
	body, err := readall.From(resp.Body, maxResponseBytes)
	if resp.Body = io.NopCloser(bytes.NewReader(body)); err != nil {
		err = fmt.Errorf("read the response: %w", err)
	}
	return out, metadata, err
}
