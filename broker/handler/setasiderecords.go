package handler

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// maxSetAsideRead limits the memory that one read of set-aside records takes, in bytes.
const maxSetAsideRead = 4 << 20

// Eraser applies purges and DeleteRecords requests to the records that the broker keeps outside its replicas. It is implemented by strays.Collector.
type Eraser interface {
	// Purged reports whether all of a topic's records are about to be removed.
	Purged(kafka.TopicID) bool
	// EraseKnown applies the requests that the broker's own replicas know. Erase also asks the partition's leader, for one copy or stray.
	EraseKnown() error
	Erase(context.Context, storage.SetAside) error
}

// setAsideRecords handles a kvorum-specific request. It lists, reads or deletes the records that this broker set aside before truncating them,
// and its stray logs.
func (h *Handlers) setAsideRecords(ctx context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	var q protocol.SetAsideQuery
	store := h.cfg.Replicas.TruncationGuard()
	res := req.ResponseKind().(*protocol.DocumentResponse)
	if err := req.Decode(&q); err != nil {
		return c.failure(err)
	}
	var err error
	switch {
	case q.Action == protocol.ListSetAside && req.Subject == "":
		res.Document, err = c.listSetAside(store.List)
	case q.Action == protocol.ListStrays && req.Subject == "":
		res.Document, err = c.listSetAside(h.cfg.LogDirs.Strays.Inspect)
	case q.Action == protocol.ListPurgedTopics && req.Subject == "":
		c.AuditOnlyIfDenied()
		if err = errcode.ClusterAuthorizationFailed.Err(); c.mayReplicate() {
			res.Document, err = json.Marshal(h.cfg.LogDirs.Retained.Purges())
		}
	case q.Action == protocol.DescribeProofs && req.Subject == "":
		c.AuditOnlyIfDenied()
		if err = errcode.ClusterAuthorizationFailed.Err(); c.mayReplicate() {
			res.Document, err = json.Marshal(c.logProofs(q.TopicID, q.Partition))
		}
	case q.Action == protocol.PrepareAdoption && req.Subject != "":
		err = c.prepareAdoption(req.Subject, q.IDs)
	case q.Action == protocol.ReadSetAside && req.Subject == "":
		c.AuditAs(protocol.AuditDenials, listener.AuditResource{Type: "set-aside-records", Name: q.ID})
		err = c.withSetAside(q.ID, kmsg.ACLOperationRead, func(a storage.SetAside) (err error) {
			c.AuditAs(protocol.AuditRead, listener.AuditResource{Type: "topic", Name: a.Topic, Detail: "set-aside records " + q.ID})
			if err := c.checkNotErased(ctx, a, q.Position); err != nil {
				return err
			}
			read := store.Read
			if a.Stray != nil {
				read = h.cfg.LogDirs.Strays.Read
			}
			res.Data, err = read(a, q.Position, maxSetAsideRead)
			return err
		})
	case q.Action == protocol.DeleteSetAside && req.Subject == q.ID:
		if err = c.withSetAside(q.ID, kmsg.ACLOperationDelete, c.deleteSetAside); err == nil {
			h.cfg.Log.Info("set-aside records deleted", "id", q.ID, "principal", c.Principal.String())
		}
	default:
		err = errcode.New(errcode.InvalidRequest, "action %q with subject %q is not supported", q.Action, req.Subject)
	}
	if err != nil {
		return c.failure(err)
	}
	return res
}

// logProofs returns the proofs of a replica's log, or none if the broker has no such log.
func (c *call) logProofs(id kafka.TopicID, partition kafka.PartitionID) (proofs protocol.LogProofs) {
	t := c.image.Topic(id)
	if t == nil {
		return proofs
	}
	p, err := c.cfg.Replicas.Lookup(kafka.TopicPartition{Topic: t.Name, Partition: partition})
	if err != nil || p.Log() == nil {
		return proofs
	}
	note := p.Log().Deletions().Note()
	proofs.Requested, proofs.Erased, proofs.ErasedEpoch = note.Requested.Offset, note.Erased.Offset, note.Erased.Epoch
	if size, err := p.Log().VisibleSize(); err == nil {
		proofs.Size = size
	}
	return proofs
}

// listSetAside returns the entries that the principal may describe, as JSON.
func (c *call) listSetAside(list func() []storage.SetAside) ([]byte, error) {
	c.AuditOnlyIfDenied()
	if c.cfg.Eraser != nil {
		_ = c.cfg.Eraser.EraseKnown() // A read repeats this, and reports the error.
	}
	all := c.mayCluster(kmsg.ACLOperationDescribe)
	return json.Marshal(slices.DeleteFunc(list(), func(a storage.SetAside) bool {
		return !all && !c.mayTopic(kmsg.ACLOperationDescribe, a.Topic) || c.cfg.Eraser != nil && c.cfg.Eraser.Purged(a.TopicID)
	}))
}

var errErased = errors.New("some or all of these records have been deleted or purged: list them again")

// checkNotErased fails if an entry that is read at a position has lost records since the client listed it. Only the first read of an export
// checks for DeleteRecords requests, because that may need the partition's leader.
func (c *call) checkNotErased(ctx context.Context, a storage.SetAside, position int64) error {
	switch {
	case c.cfg.Eraser == nil:
		return nil
	case c.cfg.Eraser.Purged(a.TopicID):
		return errErased
	case position > 0:
		return nil
	}
	if err := c.cfg.Eraser.Erase(ctx, a); err != nil {
		return err
	}
	if now, found := c.findSetAside(a.ID); !found || now.StartOffset != a.StartOffset {
		return errErased
	}
	return nil
}

func (c *call) findSetAside(id string) (storage.SetAside, bool) {
	if a, found := c.cfg.Replicas.TruncationGuard().Find(id); found {
		return a, true
	}
	return c.cfg.LogDirs.Strays.Find(id)
}

func (c *call) deleteSetAside(a storage.SetAside) error {
	if a.Stray == nil {
		return c.cfg.Replicas.TruncationGuard().Delete(a)
	}
	c.AuditAs(protocol.AuditChange, listener.AuditResource{Type: "topic", Name: a.Topic, Detail: fmt.Sprintf("delete stray log %s in %s", a.ID, a.Path)})
	return c.cfg.LogDirs.Strays.Remove(a.ID)
}

// prepareAdoption chooses the stray logs of a topic that is about to be adopted. The topic is not in the metadata, so ACLs for its name prove nothing.
func (c *call) prepareAdoption(topic string, ids []string) error {
	c.AuditAs(protocol.AuditChange, listener.AuditResource{Type: "topic", Name: topic, Detail: fmt.Sprintf("prepare the adoption of %d stray logs", len(ids))})
	if !c.mayCluster(kmsg.ACLOperationAlter) {
		return errcode.New(errcode.ClusterAuthorizationFailed, "adopting a topic requires ALTER on the cluster")
	}
	for _, id := range ids {
		a, found := c.cfg.LogDirs.Strays.Find(id)
		switch {
		case !found:
			return errcode.New(errcode.ResourceNotFound, "the broker has no stray log with ID %q", id)
		case c.image.Topic(a.TopicID) != nil:
			return errcode.New(errcode.TopicAlreadyExists, "the topic of stray log %s exists", id)
		}
		if err := c.cfg.LogDirs.Strays.PrepareAdoption(id); err != nil {
			return errcode.New(errcode.KafkaStorageError, "%v", err)
		}
	}
	return nil
}

// withSetAside calls use for a copy or a stray log if the principal is authorized for an operation on the copy's topic.
func (c *call) withSetAside(id string, operation kmsg.ACLOperation, use func(storage.SetAside) error) error {
	a, found := c.findSetAside(id)
	if !found {
		return errcode.New(errcode.ResourceNotFound, "the broker has no set-aside records with ID %q", id)
	}
	if !c.mayTopic(operation, a.Topic) {
		return errcode.New(errcode.TopicAuthorizationFailed, "%s is not authorized to %s the topic of these records", c.Principal, operation)
	}
	// The ACLs for a name may have been granted for a later topic, and must not expose the records of a deleted topic with that name.
	if topic := c.image.TopicByName(a.Topic); (topic == nil || topic.ID != a.TopicID) && !c.mayCluster(kmsg.ACLOperationAlter) {
		return errcode.New(errcode.TopicAuthorizationFailed, "the topic of these records was deleted, so %s also needs ALTER on the cluster", c.Principal)
	}
	if err := use(a); err != nil {
		return errcode.New(errcode.KafkaStorageError, "%v", err)
	}
	return nil
}
