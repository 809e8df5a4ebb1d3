package config

import (
	"math"
	"time"
)

// RemoteStorage holds the static configs of tiered storage (KIP-405). It is the zero value if tiered storage is disabled.
type RemoteStorage struct {
	Enabled bool
	Store   RemoteStore
	// ChunkSize is the size in bytes of the unit of compression, encryption and download.
	ChunkSize int
	// Compress enables compression. CompressHeuristic skips it for a segment whose first batch is compressed.
	Compress, CompressHeuristic bool
	// KeyPairID selects the entry of KeyPairs that encrypts new segments. It is empty if encryption is disabled.
	KeyPairID string
	KeyPairs  map[string]KeyPairFiles
	// CustomFields selects the custom metadata of a segment, and MaxCustomBytes limits its size.
	CustomFields   CustomFields
	MaxCustomBytes int
	// UploadBytesPerSecond is the plugin's limit, which applies in addition to the copy quota. 0 means no limit.
	UploadBytesPerSecond int64

	Metadata     RemoteMetadata
	TaskInterval time.Duration
	// CacheBytes limits the read cache, and ReadAheadBytes limits how far a download runs ahead of a consumer.
	CacheBytes, ReadAheadBytes int64
	MaxPendingReads            int
	CopyQuota, FetchQuota      QuotaWindow
}

// RemoteBackup configures the backups to the remote store. Interval is 0 if they are disabled.
type RemoteBackup struct {
	Interval      time.Duration
	PublicKeyFile string
}

// KeyPairFiles holds the paths of the PEM files of an RSA key pair.
type KeyPairFiles struct{ Public, Private string }

// CustomFields selects the fields that are recorded in the custom metadata of a segment.
type CustomFields struct{ Size, Prefix, Key bool }

// RemoteMetadata configures the __remote_log_metadata topic. ReplicationFactor and MinISR are 0 if they are not set.
type RemoteMetadata struct {
	Partitions        int32
	ReplicationFactor int16
	MinISR            int32
	RetentionMs       int64
}

// RemoteTuning holds the dynamic configs of tiered storage.
type RemoteTuning struct {
	CopierThreads, ExpirationThreads, ReaderThreads int
	// CopyBytesPerSecond and FetchBytesPerSecond are the quotas of the whole broker. 0 means no limit.
	CopyBytesPerSecond, FetchBytesPerSecond int64
	FetchMaxWait, ListOffsetsTimeout        time.Duration
	// FollowerFromLastTiered makes an empty follower copy only the records that are not in remote storage (KIP-1023).
	FollowerFromLastTiered bool
	// DeleteInherited allows the deletion of segments that are stored under another cluster's prefix.
	DeleteInherited bool
	// AcceptIncompleteCatalog makes brokers treat the catalog of remote segments as complete although records are missing.
	AcceptIncompleteCatalog bool
	// UnencryptedBackup is the value of UnencryptedBackupKey.
	UnencryptedBackup Choice
}

// UnencryptedBackupKey is the config with which an operator allows or forbids the backup of records without a key.
const UnencryptedBackupKey = "kvorum.remote.backup.unencrypted.enable"

// Choice is the value of a boolean config that has no default.
type Choice uint8

// The values of a Choice.
const (
	Undecided Choice = iota
	Allowed
	Forbidden
)

func (l Layers) choice(name string) Choice {
	switch _, _, set := l.text(name); {
	case !set:
		return Undecided
	case l.flag(name):
		return Allowed
	}
	return Forbidden
}

const (
	remoteEnableKey = "remote.log.storage.system.enable"
	remoteURLKey    = "kvorum.remote.storage.url"
	lastTieredKey   = "follower.fetch.last.tiered.offset.enable"
)

// RemoteTuningOf returns the dynamic configs of tiered storage.
func RemoteTuningOf(r Running) RemoteTuning { return r.remote }

// RemoteStorageEnabled reports whether tiered storage is enabled on the node.
func (l Layers) RemoteStorageEnabled() bool { return l.flag(remoteEnableKey) }

func (l Layers) remoteTuning() RemoteTuning {
	quota := func(name string) int64 {
		if rate := l.Number(name); rate < math.MaxInt64 {
			return rate
		}
		return 0
	}
	return RemoteTuning{
		CopierThreads:           int(l.Number("remote.log.manager.copier.thread.pool.size")),
		ExpirationThreads:       int(l.Number("remote.log.manager.expiration.thread.pool.size")),
		ReaderThreads:           int(l.Number("remote.log.reader.threads")),
		CopyBytesPerSecond:      quota("remote.log.manager.copy.max.bytes.per.second"),
		FetchBytesPerSecond:     quota("remote.log.manager.fetch.max.bytes.per.second"),
		FetchMaxWait:            l.millis("remote.fetch.max.wait.ms"),
		ListOffsetsTimeout:      l.millis("remote.list.offsets.request.timeout.ms"),
		FollowerFromLastTiered:  l.flag(lastTieredKey),
		DeleteInherited:         l.flag("kvorum.remote.storage.delete.inherited"),
		AcceptIncompleteCatalog: l.flag("kvorum.remote.metadata.accept.incomplete"),
		UnencryptedBackup:       l.choice(UnencryptedBackupKey),
	}
}
