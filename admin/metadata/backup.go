package metadata

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"kvorum/admin/connection"
	"kvorum/admin/quorum"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/jsonfile"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/snapshot"
)

// backupFile is the name of the manifest in a backup directory.
const backupFile = "backup.json"

// Backup describes a backup of a cluster's metadata, which is stored as a snapshot in Kafka's format.
type Backup struct {
	ClusterID string `json:"cluster_id"`
	// File is the name of the snapshot file, and SHA256 is its hex-encoded checksum.
	File      string            `json:"file"`
	SHA256    string            `json:"sha256"`
	EndOffset kafka.Offset      `json:"end_offset"`
	LastEpoch kafka.LeaderEpoch `json:"last_epoch"`
	TakenMs   int64             `json:"taken_ms"` // Unix milliseconds
	Topics    int               `json:"topics"`
	// Partitions, ACLs, Users and Quotas count the objects in the backup.
	Partitions int `json:"partitions"`
	ACLs       int `json:"acls"`
	Users      int `json:"users"`
	Quotas     int `json:"quotas"`
	// WithoutSecrets is set if the backup omits SCRAM credentials, delegation tokens and sensitive configs.
	WithoutSecrets bool `json:"without_secrets"`
}

// CreateBackup writes the committed metadata to dir, which must be empty or not exist, and makes dir accessible only to its owner. a.Brokers must be
// controller addresses unless a.ThroughBrokers is set. backup.json is written last: if it exists, the backup is complete and durable.
func CreateBackup(ctx context.Context, a connection.Access, dir string, withoutSecrets bool) (*Backup, error) {
	if entries, err := os.ReadDir(dir); len(entries) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s must be an empty directory or not exist", dir)
	}
	quorum, err := quorum.Describe(ctx, a)
	if err != nil {
		return nil, err
	}
	state, err := CurrentState(ctx, a.Internal())
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o700)); err != nil {
		return nil, err
	}
	b := &Backup{ClusterID: quorum.ClusterID, TakenMs: time.Now().UnixMilli(), WithoutSecrets: withoutSecrets}
	if err := b.Write(dir, state); err != nil {
		return nil, fmt.Errorf("write the backup: %w", err)
	}
	return b, nil
}

// Write writes s to dir as a backup and fills in the fields of b that describe it.
func (b *Backup) Write(dir string, s *State) error {
	at := s.Image.At()
	id := kafka.EpochOffset{Offset: at.Offset + 1, Epoch: at.Epoch}
	b.File, b.EndOffset, b.LastEpoch = snapshot.Name(id), id.Offset, id.Epoch
	b.Topics, b.Partitions = s.Image.TopicCount(), s.Image.PartitionCount()
	header := snapshot.Header{
		LastContainedLogTimestampMs: at.TimestampMs, KRaftVersion: &record.KRaftVersion{KRaftVersion: s.KRaftVersion}, Voters: s.Voters,
	}
	if err := writeRecords(dir, id, header, s.Image, b.TakenMs, b.keep); err != nil {
		return err
	}
	if !b.WithoutSecrets {
		users := map[string]bool{} // A user has one credential for each SCRAM mechanism.
		for c := range s.Image.ScramCredentials() {
			users[c.User] = true
		}
		b.Users = len(users)
	}
	for range s.Image.ACLs() {
		b.ACLs++
	}
	for range s.Image.ClientQuotas() {
		b.Quotas++
	}
	if err := os.Chmod(filepath.Join(dir, b.File), 0o600); err != nil {
		return err
	}
	sum, err := hashOf(filepath.Join(dir, b.File))
	if err != nil {
		return err
	}
	b.SHA256 = sum
	text, err := json.MarshalIndent(b, "", "  ")
	if err != nil {
		return err
	}
	if err := nodedir.WriteFile(filepath.Join(dir, backupFile), append(text, '\n')); err != nil {
		return err
	}
	return os.Chmod(filepath.Join(dir, backupFile), 0o600)
}

// keep omits secrets if WithoutSecrets is set.
func (b *Backup) keep(r record.Record) record.Record {
	secret := false
	switch r := r.(type) {
	case *record.UserScramCredentialRecord, *record.DelegationTokenRecord:
		secret = true
	case *record.ConfigRecord:
		secret = IsSecretConfig(image.ResourceType(r.ResourceType), r.Name)
	}
	if secret && b.WithoutSecrets {
		return nil
	}
	return r
}

func hashOf(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close() // opened read-only
	h := sha256.New()
	if _, err := io.Copy(h, file); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// ReadBackup reads the backup in dir and verifies its checksum.
func ReadBackup(dir string) (*Backup, *State, error) {
	text, err := readall.File(filepath.Join(dir, backupFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("%s has no %s: it is not a backup, or the backup was interrupted", dir, backupFile)
	}
	b := new(Backup)
	if err == nil {
		err = jsonfile.Unmarshal(text, b)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the backup in %s: %w", dir, err)
	}
	path := filepath.Join(dir, filepath.Base(b.File))
	if sum, err := hashOf(path); err != nil || sum != b.SHA256 {
		return nil, nil, errors.Join(fmt.Errorf("%s is unreadable or does not match the backup's checksum", path), err)
	}
	m, err := Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer m.Close() // opened read-only
	state, err := m.StateAt(EndOfLog)
	return b, state, err
}
