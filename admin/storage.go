package admin

import (
	"context"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/remoteverify"
	"kvorum/admin/remoteverify/report"
	"kvorum/admin/setaside"
	"kvorum/admin/storage"
)

// Format holds the settings for formatting one node's directories. See [storage.Format].
type Format = storage.Format

// FormatResult is the outcome for one directory. See [storage.FormatResult].
type FormatResult = storage.FormatResult

// Locate finds the position of a record on disk. See [storage.Locate].
type Locate = storage.Locate

// Location describes the directory, segment, index entry and batch that hold a record. See [storage.Location].
type Location = storage.Location

// Replace prepares the replacement of a controller whose disk is lost. See [storage.Replace].
type Replace = storage.Replace

// ReplacePlan describes a controller replacement. See [storage.ReplacePlan].
type ReplacePlan = storage.ReplacePlan

// Verification is the result of Verify. See [storage.Verification].
type Verification = storage.Verification

// FileFinding is a problem in a file. See [storage.FileFinding].
type FileFinding = storage.FileFinding

// Verify checks every file of the partitions in a log directory, or of one partition directory. See [storage.Verify].
func Verify(ctx context.Context, dir string, done func(v *Verification, of int)) (*Verification, error) {
	return storage.Verify(ctx, dir, done)
}

// RemoteVerify holds the options for VerifyRemote. See [remoteverify.Options].
type RemoteVerify = remoteverify.Options

// RemoteReport is the result of VerifyRemote. See [report.Report].
type RemoteReport = report.Report

// VerifyRemote compares a bucket with the cluster's catalog of remote segments. See [remoteverify.Run].
func (c *Cluster) VerifyRemote(ctx context.Context, o RemoteVerify) (*RemoteReport, error) {
	return remoteverify.Run(ctx, c, o)
}

// SetAside is one broker's copy of records that it truncated although they may have been committed. See [setaside.Entry].
type SetAside = setaside.Entry

// SetAsideList is the result of ListSetAside. See [setaside.Listing].
type SetAsideList = setaside.Listing

// ListSetAside queries every broker for its set-aside records. See [setaside.List].
func (c *Cluster) ListSetAside(ctx context.Context) (SetAsideList, error) {
	return setaside.List(ctx, c)
}

// DeleteSetAside permanently deletes a copy that ListSetAside returned. See [setaside.Delete].
func (c *Cluster) DeleteSetAside(ctx context.Context, a SetAside) error {
	return setaside.Delete(ctx, c, a)
}

// CopySetAside writes the record batches of a copy that ListSetAside returned, in the format of a log segment. See [setaside.Copy].
func (c *Cluster) CopySetAside(ctx context.Context, a SetAside, to io.Writer) error {
	return setaside.Copy(ctx, c, a, to)
}

// ExportSetAside calls each for every record of a copy, in offset order. See [setaside.Export].
func (c *Cluster) ExportSetAside(ctx context.Context, a SetAside, each func(*kgo.FetchPartition, *kgo.Record) error) error {
	return setaside.Export(ctx, c, a, each)
}
