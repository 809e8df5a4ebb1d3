package metadata

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/batch"
)

// Change is a metadata log record together with the resource that it changes.
type Change struct {
	Offset kafka.Offset      `json:"offset"`
	Epoch  kafka.LeaderEpoch `json:"epoch"`
	TimeMs int64             `json:"time_ms"` // by the clock of the active controller at the time
	// Path is the resource's path in the metadata tree. Record is the record as JSON, with secrets redacted.
	Path   string `json:"path"`
	Record string `json:"record"`
	// Author is the client that requested the change, or nil if it is unknown. Controllers make many changes on their own, and Apache Kafka controllers
	// do not record the author.
	Author *Author `json:"author,omitempty"`

	// about is the resource's kind and name in the audit log. It is empty for changes that clients do not request.
	about resourceName
}

type resourceName struct{ kind, name string }

// Changes calls each for every record that affects path or its descendants in the metadata tree, starting with the oldest available record. Unless
// all is set, it skips records that change only a partition's leader or ISR, which controllers write on their own, and the records for which
// IsBookkeeping is true.
func (m *Log) Changes(path string, all bool, each func(Change) error) error {
	return ScanChanges(m, path, func(c Change, r LazyRecord) error {
		if !all && (routine(r.message.Record) || IsBookkeeping(&c, r, path)) {
			return nil
		}
		c.Record = r.JSON()
		return each(c)
	})
}

// LazyRecord is a metadata record that is encoded as JSON only on demand, because encoding takes several times longer than reading. It remains valid
// after the scan.
//
// Unstable: LazyRecord is exported only for kvorum's own packages.
type LazyRecord struct{ message record.Message }

// Name returns the name of the record's schema, such as TopicRecord.
func (r LazyRecord) Name() string { return r.message.Record.RecordName() }

// JSON returns the record as JSON, with secrets redacted.
func (r LazyRecord) JSON() string {
	return string(r.message.AppendJSON(nil, secretFields(r.message.Record)...))
}

// ScanChanges is like Log.Changes for all records, but leaves Change.Record empty.
//
// Unstable: ScanChanges is exported only for kvorum's own packages.
func ScanChanges(m *Log, path string, each func(Change, LazyRecord) error) error {
	h := &changeReader{topics: map[kafka.TopicID]string{}, acls: map[kafka.UUID]record.AccessControlEntryRecord{}}
	from := kafka.Offset(0)
	if len(m.checkpoints) > 0 && !m.logStartsAtZero() {
		first, err := m.StateAt(m.checkpoints[0].id.Offset - 1)
		if err != nil {
			return err
		}
		from = first.Image.At().Offset + 1
		h.load(first.Image)
	}
	wanted := "/" + strings.Trim(path, "/")
	for v, err := range m.Batches(from, EndOfLog) {
		if err != nil {
			return err
		}
		if v.Control() {
			continue
		}
		if err := h.batch(v, func(c Change, m record.Message) error {
			within := wanted == "/" || c.Path == wanted || strings.HasPrefix(c.Path, wanted+"/") || strings.HasPrefix(wanted, c.Path+"/")
			if c.Path == "" || !within {
				return nil
			}
			return each(c, LazyRecord{m})
		}); err != nil {
			return err
		}
	}
	return nil
}

// logStartsAtZero reports whether the log still has its first record. A snapshot does not delete the records that it covers.
func (m *Log) logStartsAtZero() bool {
	for _, err := range m.Batches(0, 1) {
		return err == nil && !m.alone
	}
	return false
}

// routine reports whether a record changes only a partition's leader or ISR.
func routine(r record.Record) bool {
	c, ok := r.(*record.PartitionChangeRecord)
	return ok && c.Replicas == nil && c.AddingReplicas == nil && c.RemovingReplicas == nil
}

// changeReader remembers the topics and ACLs that later records refer to only by ID.
type changeReader struct {
	topics map[kafka.TopicID]string
	acls   map[kafka.UUID]record.AccessControlEntryRecord
	// author requested the next remaining records, provided that they belong to epoch. The last of those records may have been lost when the controller
	// failed.
	author    *Author
	remaining int
	epoch     kafka.LeaderEpoch
}

func (h *changeReader) load(im *image.Image) {
	for t := range im.Topics() {
		h.topics[t.ID] = t.Name
	}
	for m := range im.Records(0) {
		if a, ok := m.Record.(*record.AccessControlEntryRecord); ok {
			h.acls[a.ID] = *a
		}
	}
}

// batch calls each for every record of a batch. Change.Record is not set.
func (h *changeReader) batch(v batch.View, each func(Change, record.Message) error) error {
	it := v.MetadataRecords()
	for it.Next() {
		m, err := record.Decode(it.Value())
		if err != nil {
			return fmt.Errorf("record at offset %d: %w", it.Offset(), err)
		}
		c := Change{Offset: it.Offset(), Epoch: v.Epoch(), TimeMs: v.MaxTimestamp()}
		c.Author = h.authorOf(&c, m.Record)
		c.Path, c.about = h.pathOf(m.Record)
		if err := each(c, m); err != nil {
			return err
		}
	}
	return it.Err()
}

// authorOf returns the author of a record, or nil if the log does not record one.
func (h *changeReader) authorOf(c *Change, r record.Record) *Author {
	if noop, ok := r.(*record.NoOpRecord); ok {
		if a := noop.Author(); a != nil {
			h.author = &Author{
				Principal: a.Principal, Client: a.Client, Forwarder: a.Forwarder, ClientID: a.ClientID, Request: requestName(a.Request), TimeMs: c.TimeMs,
			}
			h.remaining, h.epoch = a.Records, c.Epoch
		}
		return nil
	}
	if h.remaining <= 0 || h.epoch != c.Epoch {
		return nil
	}
	h.remaining--
	return h.author
}

func requestName(key int16) string {
	if api, ok := protocol.Lookup(protocol.Key(key)); ok {
		return api.Name
	}
	return fmt.Sprint("request ", key)
}

// pathOf returns a record's path in the metadata tree and the name of its resource in the audit log.
func (h *changeReader) pathOf(r record.Record) (path string, about resourceName) {
	at := func(names ...string) string {
		for _, name := range names {
			path += "/" + escaped(name)
		}
		return path
	}
	switch r := r.(type) {
	case *record.TopicRecord:
		h.topics[r.TopicID] = r.Name
		return at("topics", r.Name), resourceName{"topic", r.Name}
	case *record.RemoveTopicRecord:
		return at("topics", h.topics[r.TopicID]), resourceName{"topic", h.topics[r.TopicID]}
	case *record.PartitionRecord:
		return h.partitionPath(r.TopicID, r.PartitionID)
	case *record.PartitionChangeRecord:
		return h.partitionPath(r.TopicID, r.PartitionID)
	case *record.ConfigRecord:
		kind, name := image.ResourceType(r.ResourceType).Name(), r.ResourceName
		if name == "" {
			name = "<default>"
		}
		return at("configs", kind, name, r.Name), resourceName{kind, r.ResourceName}
	case *record.FeatureLevelRecord:
		return at("features", r.Name), resourceName{"feature", r.Name}
	case *record.ClientQuotaRecord:
		return at("quotas", quotaName(r.Entity), r.Key), quotaResource(r.Entity)
	}
	return h.accessPathOf(r)
}

func (h *changeReader) partitionPath(topic kafka.TopicID, id kafka.PartitionID) (path string, about resourceName) {
	name := h.topics[topic]
	return "/topics/" + escaped(name) + "/" + strconv.Itoa(int(id)), resourceName{"topic", name}
}

// accessPathOf handles the ACL, credential, broker and controller records for pathOf.
func (h *changeReader) accessPathOf(r record.Record) (path string, about resourceName) {
	switch r := r.(type) {
	case *record.AccessControlEntryRecord:
		h.acls[r.ID] = *r
		return "/acls/" + r.ID.String(), aclResource(r)
	case *record.RemoveAccessControlEntryRecord:
		a := h.acls[r.ID]
		return "/acls/" + r.ID.String(), aclResource(&a)
	case *record.UserScramCredentialRecord:
		return "/scram/" + scramName(r.Name, r.Mechanism), resourceName{"user", r.Name}
	case *record.RemoveUserScramCredentialRecord:
		return "/scram/" + scramName(r.Name, r.Mechanism), resourceName{"user", r.Name}
	case *record.DelegationTokenRecord, *record.RemoveDelegationTokenRecord:
		return "/delegation-tokens", about
	case *record.RegisterBrokerRecord:
		return fmt.Sprint("/brokers/", r.BrokerID), about
	case *record.UnregisterBrokerRecord:
		return fmt.Sprint("/brokers/", r.BrokerID), resourceName{"broker", fmt.Sprint(r.BrokerID)}
	case *record.BrokerRegistrationChangeRecord:
		return fmt.Sprint("/brokers/", r.BrokerID), about
	case *record.FenceBrokerRecord:
		return fmt.Sprint("/brokers/", r.ID), about
	case *record.UnfenceBrokerRecord:
		return fmt.Sprint("/brokers/", r.ID), about
	case *record.RegisterControllerRecord:
		return fmt.Sprint("/controllers/", r.ControllerID), about
	case *record.UnregisterControllerRecord:
		return fmt.Sprint("/controllers/", r.ControllerID), resourceName{"controller", fmt.Sprint(r.ControllerID)}
	}
	return "", about
}

func aclResource(r *record.AccessControlEntryRecord) resourceName {
	return resourceName{"acl", r.Principal + " on " + kmsg.ACLResourceType(r.ResourceType).String() + " " + r.ResourceName}
}

func scramName(user string, mechanism int8) string {
	name := map[image.ScramMechanism]string{image.ScramSHA256: "SCRAM-SHA-256", image.ScramSHA512: "SCRAM-SHA-512"}[image.ScramMechanism(mechanism)]
	return escaped(name + ":" + user)
}

// quotaName returns the name of a quota entity in the metadata tree. The user precedes the client ID.
func quotaName(entity []record.QuotaEntity) string {
	var parts []string
	for _, kind := range []string{"user", "client-id", "ip"} {
		for _, e := range entity {
			if e.EntityType != kind {
				continue
			}
			name := "<default>"
			if e.EntityName != nil {
				name = *e.EntityName
			}
			parts = append(parts, kind+"="+name)
		}
	}
	return strings.Join(parts, ",")
}

// quotaResource returns the audit log name of the first component of a quota entity.
func quotaResource(entity []record.QuotaEntity) resourceName {
	if len(entity) == 0 {
		return resourceName{}
	}
	name := "*" // the default entity
	if entity[0].EntityName != nil {
		name = *entity[0].EntityName
	}
	return resourceName{"quota", entity[0].EntityType + " " + name}
}
