package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// Azure is a Store in a container of Azure Blob Storage. An object is a block blob whose name is the key, as in Aiven's AzureBlobStorage.
type Azure struct {
	cloud
	client *container.Client
	// signature is the secret part of the SAS token, or "".
	signature string
}

var _ Store = (*Azure)(nil)

func expectAzure(r *http.Request) expectation {
	want := expectation{header: "X-Ms-Request-Id"}
	if r.URL.Query().Get("comp") == "list" {
		want.root = blobsRoot
	} else {
		want.content = r.Method == http.MethodGet
	}
	return want
}

func (a *Azure) classify(err error) error {
	response, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok {
		return err
	}
	var document struct{ Message string }
	if body, err := runtime.Payload(response.RawResponse); err == nil {
		_ = xml.Unmarshal(body, &document) // The code and the status suffice.
	}
	message, _, _ := strings.Cut(document.Message, "\n") // The other lines hold the request ID and the time.
	code, status := bloberror.Code(response.ErrorCode), response.StatusCode
	text := fmt.Sprintf("%s (status %d): %s", cmp.Or(code, "error"), status, cmp.Or(message, http.StatusText(status)))
	switch err = errors.New(sanitize(text, a.signature)); {
	case code == bloberror.BlobNotFound:
		return ErrNotFound
	case code == bloberror.InvalidRange:
		return errPastEnd
	case code == bloberror.BlobArchived, code == bloberror.BlobBeingRehydrated:
		return fmt.Errorf("%w: %w", ErrArchived, err)
	case code == bloberror.ContainerNotFound, code == bloberror.ContainerBeingDeleted:
		return fmt.Errorf("%w: %w", ErrNoBucket, err)
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return fmt.Errorf("%w: %w", ErrDenied, err)
	}
	return err
}

func transferMD5(data []byte) blob.TransferValidationType {
	sum := md5.Sum(data)
	return blob.TransferValidationTypeMD5(sum[:])
}

func (a *Azure) put(ctx context.Context, key string, data []byte) error {
	options := &blockblob.UploadOptions{TransactionalValidation: transferMD5(data)}
	_, err := a.client.NewBlockBlobClient(key).Upload(ctx, streaming.NopCloser(bytes.NewReader(data)), options)
	return err
}

func (a *Azure) putParts(ctx context.Context, key string, parts iter.Seq2[[]byte, error]) error {
	client := a.client.NewBlockBlobClient(key)
	var ids []string
	for part, err := range parts {
		if err != nil {
			return err
		}
		// All uploads of a key share its uncommitted blocks, so the IDs are random. They must have equal lengths.
		id := base64.StdEncoding.EncodeToString([]byte(rand.Text()[:24]))
		options := &blockblob.StageBlockOptions{TransactionalValidation: transferMD5(part)}
		if _, err := client.StageBlock(ctx, id, streaming.NopCloser(bytes.NewReader(part)), options); err != nil {
			return err
		}
		ids = append(ids, id)
	}
	_, err := client.CommitBlockList(ctx, ids, nil)
	return err
}

func (a *Azure) get(ctx context.Context, key string, position, count int64) (io.ReadCloser, string, error) {
	response, err := a.client.NewBlobClient(key).DownloadStream(ctx, &blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: position, Count: count}})
	return response.Body, valueOf(response.ContentRange), err
}

func (a *Azure) list(ctx context.Context, prefix, token string) (objects []Object, next string, err error) {
	options := &container.ListBlobsFlatOptions{MaxResults: new(int32(pageSize)), Include: container.ListBlobsInclude{Metadata: true}}
	if prefix != "" {
		options.Prefix = &prefix
	}
	if token != "" {
		options.Marker = &token
	}
	page, err := a.client.NewListBlobsFlatPager(options).NextPage(ctx)
	if err != nil {
		return nil, "", err
	}
	for _, item := range valueOf(page.Segment).BlobItems {
		// An account with a hierarchical namespace also lists its directories.
		if properties := valueOf(item.Properties); valueOf(item.Metadata["hdi_isfolder"]) != "true" {
			objects = append(objects, Object{Key: valueOf(item.Name), Size: valueOf(properties.ContentLength), Modified: valueOf(properties.LastModified)})
		}
	}
	return objects, valueOf(page.NextMarker), nil
}

func (a *Azure) delete(ctx context.Context, key string) error {
	_, err := a.client.NewBlobClient(key).Delete(ctx, nil)
	return err
}

// AbortUploads implements Store. Azure has no request that aborts an upload, and deletes uncommitted blocks after a week.
func (a *Azure) AbortUploads(ctx context.Context, _ string, _ time.Time) error { return ctx.Err() }
