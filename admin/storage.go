package admin

import (
	"context"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/remoteverify"
	verifycore "kvorum/admin/internal/remoteverify/core"
	"kvorum/admin/internal/setaside"
	"kvorum/admin/storage"
)

// Format holds the settings for formatting one node's directories. See [storage.Format].
type Format = storage.Format

// FormatResult is the outcome for one directory. See [storage.FormatResult].
type FormatResult = storage.FormatResult

// Locate finds the position of a record on disk. It only reads files, so it works whether or not the broker is running. See [storage.Locate].
type Locate = storage.Locate

// Location describes the directory, segment, index entry and batch that hold a record. See [storage.Location].
type Location = storage.Location

// Replace prepares the replacement of a controller whose disk is lost. It fetches the cluster ID and the voters from the other controllers and
// formats the new disk with them, so the operator does not have to copy IDs. raft.Replace then adds the directory to the quorum. See [storage.Replace].
type Replace = storage.Replace

// ReplacePlan describes a controller replacement. See [storage.ReplacePlan].
type ReplacePlan = storage.ReplacePlan

// Verification is the result of Verify. See [storage.Verification].
type Verification = storage.Verification

// FileFinding is a problem in a file. See [storage.FileFinding].
type FileFinding = storage.FileFinding

// Verify checks every file of the partitions in a log directory, or of one partition directory. It writes nothing. done is called after each
// partition with the result so far and the total number of partitions.
func Verify(ctx context.Context, dir string, done func(v *Verification, of int)) (*Verification, error) {
	return storage.Verify(ctx, dir, done)
}

// RemoteVerify holds the options for VerifyRemote. See [remoteverify.Options].
type RemoteVerify = remoteverify.Options

// RemoteReport is the result of VerifyRemote. See [verifycore.Report].
type RemoteReport = verifycore.Report

// VerifyRemote compares a bucket with the cluster's catalog of remote segments. It changes nothing.
func (c *Cluster) VerifyRemote(ctx context.Context, o RemoteVerify) (*RemoteReport, error) {
	return remoteverify.Run(ctx, c.conn, o)
}

// SetAside is one broker's copy of records that it truncated although they may have been committed.
// Copies with the same ID hold the same records. See [setaside.Entry].
type SetAside = setaside.Entry

// SetAsideList is the result of ListSetAside. See [setaside.Listing].
type SetAsideList = setaside.Listing

// ListSetAside queries every broker for its set-aside records. The result is limited to the topics that the
// principal may describe, unless it may describe the cluster. Apache Kafka and earlier releases have no copies.
func (c *Cluster) ListSetAside(ctx context.Context) (SetAsideList, error) {
	return setaside.List(ctx, c.conn)
}

// DeleteSetAside permanently deletes a copy that ListSetAside returned. It requires DELETE on the topic.
func (c *Cluster) DeleteSetAside(ctx context.Context, a SetAside) error {
	return setaside.Delete(ctx, c.conn, a)
}

// CopySetAside writes the record batches of a copy that ListSetAside returned, in the format of a log segment.
// It requires READ on the topic.
func (c *Cluster) CopySetAside(ctx context.Context, a SetAside, to io.Writer) error {
	return setaside.Copy(ctx, c.conn, a, to)
}

// ExportSetAside calls each for every record of a copy, in offset order. Records of aborted and open transactions
// are included, and transaction markers are not. Corrupt bytes are skipped; the error reports them after all
// intact records have been delivered.
func (c *Cluster) ExportSetAside(ctx context.Context, a SetAside, each func(*kgo.FetchPartition, *kgo.Record) error) error {
	return setaside.Export(ctx, c.conn, a, each)
}
