package backup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

const (
	// SecretsName is the name under which the secrets in a metadata backup are sealed.
	SecretsName = "secrets"
	// keptMetadata is the number of metadata backups that are retained.
	keptMetadata = 3
	// maxUnconfirmed is the time after which an image is too old to be backed up.
	maxUnconfirmed = time.Minute
	// sweepInterval is the time between searches for the backups of deleted topics. It is also how long such a backup is retained.
	sweepInterval = 24 * time.Hour
	// maxOthers limits the number of other clusters, and of unknown topics, that are reported.
	maxOthers = 10
)

var errUnconfirmed = errors.New("no controller has confirmed the broker's metadata recently")

// metadataWriter uploads the broker's report. On one broker of the cluster, it also uploads the metadata. One loop owns it.
type metadataWriter struct {
	cfg        *Config
	objects    Objects
	sharedWith func(clusters []string)
	// unknownTopics receives the topics that have a backup, but are neither in the metadata nor known to be deleted.
	unknownTopics func([]kafka.TopicID)
	deletions     deletions

	// owner is true once the backup in the bucket is known to belong to this cluster. Nothing is replaced or deleted before that.
	owner bool
	// positions is the content of the report. It is nil until the report of the broker's previous run has been read.
	positions map[format.Key]format.Position
	// name and digest identify the last metadata backup that this broker wrote.
	name   string
	digest [sha256.Size]byte
	// firstHeartbeat and sweptAt are the bucket's times of this broker's first heartbeat and latest sweep.
	firstHeartbeat, sweptAt time.Time
	// purged counts the rounds that have removed the backup of each purged topic.
	purged map[kafka.TopicID]int
	// unknown lists the topics that are reported to unknownTopics.
	unknown []kafka.TopicID
}

func (w *metadataWriter) round(ctx context.Context) (err error) {
	confirmedAt := w.cfg.ConfirmedAt() // The image must be read afterwards, so that it is at least as recent.
	im := w.cfg.Image()
	if !w.owner {
		if w.owner, err = w.ownsBackup(ctx, im, confirmedAt); !w.owner {
			return err
		}
	}
	if err := w.report(ctx, im); err != nil {
		return err
	}
	if err := w.removePurged(ctx); err != nil {
		return err
	}
	chosen, err := w.chosen(ctx, im)
	if err != nil {
		return err
	}
	if !chosen {
		w.sharedWith(nil)
		w.unknownTopics(nil)
		w.deletions.recent(2 * w.cfg.staleAfter()) // This broker records them if it replaces the chosen one before then.
		return nil
	}
	if time.Since(confirmedAt) > maxUnconfirmed {
		return errUnconfirmed
	}
	now, err := w.heartbeat(ctx)
	if err != nil {
		return err
	}
	if err := w.upload(ctx, im); err != nil {
		return err
	}
	if err := w.recordDeletions(ctx); err != nil {
		return err
	}
	return w.sweep(ctx, now)
}

// report uploads the offsets of the led partitions. It retains the last position of a partition that the broker no longer leads, because the new leader
// may not have reported yet, and deleted records would then return in a restore.
func (w *metadataWriter) report(ctx context.Context, im *image.Image) error {
	name := format.ReportName(w.cfg.Self)
	if w.positions == nil {
		var previous format.Report
		if err := w.objects.GetDocument(ctx, name, &previous); Unusable(err) || errors.Is(err, ErrKey) {
			previous.Positions = nil
		} else if err != nil {
			return err
		}
		w.positions = format.LatestPositions(previous.Positions)
	}
	maps.DeleteFunc(w.positions, func(k format.Key, _ format.Position) bool { return im.Partition(k.TopicID, k.Partition) == nil })
	now := time.Now()
	for _, l := range w.cfg.Led() {
		if p, leads := l.position(now); leads {
			w.positions[p.Key] = p
		}
	}
	sorted := slices.SortedFunc(maps.Values(w.positions), func(a, b format.Position) int { return a.Compare(b.Key) })
	return w.objects.PutDocument(ctx, name, &format.Report{Positions: sorted})
}

// chosen reports whether this broker backs up the metadata: no active broker with a lower ID has a recent report. The reports exclude brokers that run
// Apache Kafka or cannot reach the bucket. Two brokers may be chosen for a short time, which is harmless.
func (w *metadataWriter) chosen(ctx context.Context, im *image.Image) (bool, error) {
	reported, err := modified(ctx, w.objects, format.ReportDir)
	if err != nil {
		return false, err
	}
	now := reported[format.ReportName(w.cfg.Self)] // Both times come from the bucket's clock.
	for b := range im.Brokers() {
		if at, ok := reported[format.ReportName(b.ID)]; ok && b.Active() && now.Sub(at) < w.cfg.staleAfter() {
			return b.ID == w.cfg.Self, nil
		}
	}
	return false, nil
}

// modified returns the modification times of the objects in a directory, by name.
func modified(ctx context.Context, objects Objects, dir string) (map[string]time.Time, error) {
	listed, err := objects.List(ctx, dir)
	times := make(map[string]time.Time, len(listed))
	for _, o := range listed {
		times[o.Key] = o.Modified
	}
	return times, err
}

// heartbeat announces that this cluster writes to the prefix, and looks for other clusters that do. A heartbeat from before this broker's first one does
// not count, because it may come from a cluster that this one has replaced. It returns the bucket's time.
func (w *metadataWriter) heartbeat(ctx context.Context) (time.Time, error) {
	clusters, own := Objects{Store: w.cfg.Store, Root: format.ClustersRoot(w.cfg.Prefix)}, format.EscapeID(w.cfg.ClusterID)
	if err := clusters.Put(ctx, own, nil, 0); err != nil {
		return time.Time{}, err
	}
	times, err := modified(ctx, clusters, "")
	if err != nil {
		return time.Time{}, err
	}
	if w.firstHeartbeat.IsZero() {
		w.firstHeartbeat = times[own]
	}
	var others []string
	for name, at := range times {
		if id, ok := format.UnescapeID(name); ok && name != own && at.After(w.firstHeartbeat) && times[own].Sub(at) < w.cfg.staleAfter() {
			others = append(others, id)
		}
	}
	slices.Sort(others)
	w.sharedWith(others[:min(len(others), maxOthers)])
	return times[own], nil
}

// upload writes a metadata backup unless the latest one in the bucket has the same content, and deletes the oldest ones.
func (w *metadataWriter) upload(ctx context.Context, im *image.Image) error {
	m, secrets, err := split(im, w.cfg.TopicConfig(""))
	if err != nil {
		return fmt.Errorf("encode the metadata: %w", err)
	}
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	digest := sha256.Sum256(append(text, secrets...))
	names, err := MetadataNames(ctx, w.objects)
	if err != nil || len(names) > 0 && names[0] == w.name && digest == w.digest {
		return err
	}
	m.AtMs = time.Now().UnixMilli()
	if len(secrets) > 0 && w.cfg.SecretsKey != nil {
		if m.Secrets, err = Seal(SecretsName, secrets, w.cfg.SecretsKey); err != nil {
			return err
		}
	}
	name := format.MetadataName(im.At().Offset)
	if err := w.objects.PutDocument(ctx, name, m); err != nil {
		return err
	}
	w.name, w.digest = name, digest
	names = slices.DeleteFunc(names, func(other string) bool { return other == name })
	for _, old := range names[min(len(names), keptMetadata-1):] {
		if err := w.objects.Delete(ctx, old); err != nil {
			return err
		}
	}
	return nil
}

// MetadataNames returns the names of a cluster's metadata backups, latest first.
func MetadataNames(ctx context.Context, objects Objects) ([]string, error) {
	listed, err := objects.List(ctx, format.MetadataDir)
	var names []string
	for _, o := range listed {
		if format.IsMetadataName(o.Key) {
			names = append(names, o.Key)
		}
	}
	slices.Sort(names)
	slices.Reverse(names)
	return names, err
}

// split separates the secrets of an image from the rest. It omits the registrations and configs of individual nodes, because a restored cluster has
// other nodes.
func split(im *image.Image, defaults storage.LogConfig) (m *format.Metadata, secrets format.Records, err error) {
	m = &format.Metadata{Defaults: brokerDefaults(defaults)}
	names := &m.SecretNames
	for message := range im.Records(0) {
		into := &m.Records
		switch r := message.Record.(type) {
		case *record.RegisterBrokerRecord:
			m.Brokers = append(m.Brokers, r.BrokerID)
			continue
		case *record.RegisterControllerRecord:
			continue
		case *record.UserScramCredentialRecord:
			into, names.Users = &secrets, append(names.Users, r.Name)
		case *record.DelegationTokenRecord:
			into = &secrets
			names.Tokens++
		case *record.ConfigRecord:
			resource := image.ResourceType(r.ResourceType)
			if resource == image.ResourceBroker && r.ResourceName != "" {
				continue
			}
			if describe.IsSecretConfig(resource, r.Name) {
				into, names.Configs = &secrets, append(names.Configs, strings.TrimSpace(resource.Name()+" "+r.ResourceName)+": "+r.Name)
			}
		}
		if *into, err = into.Append(message); err != nil {
			return nil, nil, err
		}
	}
	slices.Sort(names.Users)
	names.Users = slices.Compact(names.Users) // A user has one credential for each mechanism.
	return m, secrets, nil
}

// brokerDefaults returns the broker configs that give topics the retention and cleanup policy of c.
func brokerDefaults(c storage.LogConfig) map[string]string {
	var policies []string
	if c.Compact {
		policies = append(policies, "compact")
	}
	if c.Delete {
		policies = append(policies, "delete")
	}
	return map[string]string{
		"log.cleanup.policy":  strings.Join(policies, ","),
		"log.retention.ms":    strconv.FormatInt(c.RetentionMs, 10),
		"log.retention.bytes": strconv.FormatInt(c.RetentionBytes, 10),
	}
}
