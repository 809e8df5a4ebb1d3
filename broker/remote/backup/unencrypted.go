package backup

import (
	"context"
	"errors"
	"slices"

	"kvorum/broker/remote/backup/format"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
)

// Configuring a bucket must not expose topics that no operator has tiered. Kafka Connect, for example, keeps database passwords in a compacted topic.
// Without a key, the records of user topics are therefore uploaded only on request. Group offsets are always uploaded, like the metadata.

// coverage lists the partitions that a broker leads and cannot encrypt, as of its last round.
type coverage struct {
	// omitted have no backup. undecided have an unencrypted one, which no operator has asked for.
	omitted, undecided []string
}

// inspection is what a leader has found of its partition's backup. Only another leader can change whether that is encrypted.
type inspection struct {
	epoch     kafka.LeaderEpoch
	choice    config.Choice
	encrypted bool
}

// admit reports whether a partition may be uploaded, and adds it to c if health must name it.
func (w *logWriter) admit(ctx context.Context, name kafka.TopicPartition, key format.Key, epoch kafka.LeaderEpoch, c *coverage) (bool, error) {
	choice := w.cfg.Unencrypted()
	if choice != config.Undecided {
		w.continues = nil
	}
	if w.chunks.EncryptWith != nil || kafka.InternalTopic(name.Topic) || choice == config.Allowed {
		delete(w.inspected, key)
		return true, nil
	}
	if choice == config.Undecided && w.continues == nil {
		found, err := w.uploadedUserRecords(ctx)
		if err != nil {
			return false, err
		}
		w.continues = &found
	}
	admitted, err := choice == config.Undecided && *w.continues, error(nil)
	if admitted || choice == config.Forbidden {
		err = w.inspect(ctx, key, inspection{epoch: epoch, choice: choice})
	}
	// An encrypted backup shows that this broker has only lost its key.
	if admitted = admitted && err == nil && !w.inspected[key].encrypted; admitted {
		c.undecided = append(c.undecided, name.String())
	} else {
		c.omitted = append(c.omitted, name.String())
	}
	return admitted, err
}

// uploadedUserRecords reports whether the bucket has an unencrypted backup of a user topic.
func (w *logWriter) uploadedUserRecords(ctx context.Context) (bool, error) {
	backups, err := listBackups(ctx, w.objects)
	if err != nil {
		return false, err
	}
	for id, b := range backups {
		if t := w.cfg.Image().Topic(id); t == nil || kafka.InternalTopic(t.Name) {
			continue
		}
		for _, listed := range b.partitions {
			if unencrypted, _, err := w.isUnencrypted(ctx, listed); unencrypted || err != nil {
				return unencrypted, err
			}
		}
	}
	return false, nil
}

// isUnencrypted reads the latest intact chunk among the objects of a partition. known is false if there is none.
func (w *logWriter) isUnencrypted(ctx context.Context, listed []format.LogObject) (unencrypted, known bool, _ error) {
	for _, o := range slices.Backward(slices.SortedFunc(slices.Values(listed), format.LogObject.Compare)) {
		if o.Kind != format.ChunkObject {
			continue
		}
		if _, err := w.objects.Get(ctx, o.Name(), format.MaxObjectBytes); err == nil || errors.Is(err, ErrKey) {
			return err == nil, true, nil
		} else if !Unusable(err) {
			return false, false, err
		}
	}
	return false, false, nil
}

// inspect updates w.inspected, and deletes an unencrypted backup if that is forbidden.
func (w *logWriter) inspect(ctx context.Context, key format.Key, now inspection) error {
	if last, ok := w.inspected[key]; ok && last.epoch == now.epoch && last.choice == now.choice {
		return nil
	}
	listed, err := w.objects.ListLog(ctx, key)
	if err != nil {
		return err
	}
	unencrypted, known, err := w.isUnencrypted(ctx, listed)
	if unencrypted && now.choice == config.Forbidden {
		err = w.objects.deleteLogs(ctx, listed)
	}
	if now.encrypted = known && !unencrypted; err == nil {
		w.inspected[key] = now
	}
	return err
}

const keyRemedy = "set kvorum.remote.backup.public.key.file on every broker"

// problems states what the backup exposes or lacks because the broker has no key.
func (c coverage) problems(cfg *Config) (found []problem.Problem) {
	const allow = "run `kvorum cluster config set " + config.UnencryptedBackupKey + "=true`"
	if len(c.undecided) > 0 {
		found = append(found, problem.Problem{
			Kind: problem.BackupUnencrypted, Partitions: c.undecided, Summary: "compacted topics are backed up to the bucket without encryption",
			Impact: "anyone who can read the bucket can read their records",
			Remedy: keyRemedy + "; or " + allow + " to accept that, or set it to false to delete those backups",
		})
	}
	if len(c.omitted) > 0 {
		found = append(found, problem.Problem{
			Kind: problem.BackupIncomplete, Partitions: c.omitted, Summary: "compacted topics are not backed up, because there is no key to encrypt them with",
			Impact: "a restore from the bucket would lack their records",
			Remedy: keyRemedy + ", or " + allow + " to upload them unencrypted",
		})
	}
	if cfg.SecretsKey == nil && hasUsers(cfg.Image()) {
		found = append(found, problem.Problem{
			Kind: problem.BackupIncomplete, Summary: "users are not backed up, because there is no key to encrypt them with",
			Impact: "a restore from the bucket would lack the SCRAM users, delegation tokens and sensitive configs", Remedy: keyRemedy,
		})
	}
	return found
}

func hasUsers(im *image.Image) bool {
	for range im.ScramCredentials() {
		return true
	}
	return false
}
