package convert

import (
	"reflect"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/znode"
)

// Node is the desired state of one znode according to a metadata image.
type Node struct {
	Path string
	// Data is the desired content. It is nil for a znode that exists only as a parent.
	Data []byte
	// Gone is true if the znode must not exist.
	Gone bool
	// Version is the minimum version that the znode must reach. For a partition state znode it is the partition epoch: after a rollback the znode
	// version serves as the partition epoch again, so it must not be lower than any epoch that brokers have seen. It is 0 for all other znodes.
	Version int32
	// always is true if the znode is created even when it has no content.
	always bool
	// same reports whether existing data is equivalent to Data, so that a znode is not rewritten only because its formatting differs.
	same func(data []byte) bool
	// update, if not nil, returns the data that replaces the data of an existing znode, instead of Data.
	update func(data []byte) []byte
}

// WriteOptions holds the inputs that dual write needs in addition to the image.
type WriteOptions struct {
	// ControllerEpoch is the KRaft epoch of the writing controller. It is stored in partition state znodes.
	ControllerEpoch kafka.LeaderEpoch
	// Secret is the brokers' password.encoder.secret. Random returns fresh bytes for the salt and initialization vector of each password.
	Secret string
	Random func() [saltBytes + 16]byte
	// Cipher is the brokers' password.encoder.cipher.algorithm. If it is empty, a znode keeps the cipher of its passwords, or gets Kafka's default.
	Cipher string
}

// Wanted holds the znodes that an image requires, and the problems for metadata that ZooKeeper cannot represent or that cannot be written.
type Wanted struct {
	Nodes    []Node // parents first for writes, children first for deletions
	Problems []znode.Problem
}

// All returns the znodes for the entire image.
func All(im *image.Image, o WriteOptions) Wanted {
	w := &nodeCollector{im: im, o: o}
	for t := range im.TopicsByName("") {
		w.topic(t)
		w.config(image.Resource{Type: image.ResourceTopic, Name: t.Name})
		for id, p := range t.Partitions() {
			w.partition(t.Name, id, p)
		}
	}
	for c := range im.Configs() {
		if c.Resource.Type != image.ResourceTopic {
			w.config(c.Resource)
		}
	}
	w.entitiesAndACLs()
	w.producerIDs()
	for t := range im.DelegationTokens() {
		w.token(t)
	}
	return w.out
}

// Unstorable lists the metadata in an image that has no representation in ZooKeeper. Unlike All, it neither visits partitions nor encrypts passwords.
func Unstorable(im *image.Image) []znode.Problem {
	w := &nodeCollector{im: im}
	for c := range im.Configs() {
		w.config(c.Resource)
	}
	w.entitiesAndACLs()
	return slices.DeleteFunc(w.out.Problems, func(p znode.Problem) bool { return p.Severity != znode.Orphan })
}

// entitiesAndACLs adds the znodes of all SCRAM credentials, quotas and ACLs.
func (w *nodeCollector) entitiesAndACLs() {
	for c := range w.im.ScramCredentials() {
		w.entity(userEntity(c.User))
	}
	for q := range w.im.ClientQuotas() {
		w.entity(q.Entity)
	}
	acls := map[resource]bool{}
	for a := range w.im.ACLs() {
		acls[resourceOf(a)] = true
	}
	w.acls(acls)
}

// Changed returns the znodes that the changes in c may affect.
func Changed(c *image.Changes, o WriteOptions) Wanted {
	w := &nodeCollector{im: c.New, o: o}
	for t := range c.Topics() {
		w.topicChange(t)
	}
	for ch := range c.Configs() {
		w.config(ch.Either().Resource)
	}
	for ch := range c.ScramCredentials() {
		w.entity(userEntity(ch.Either().User))
	}
	for ch := range c.ClientQuotas() {
		w.entity(ch.Either().Entity)
	}
	if c.ProducerIDs() {
		w.producerIDs()
	}
	acls := map[resource]bool{}
	for ch := range c.ACLs() {
		for _, a := range []*image.ACL{ch.Old, ch.New} {
			if a != nil {
				acls[resourceOf(a)] = true
			}
		}
	}
	w.acls(acls)
	for ch := range c.DelegationTokens() {
		if ch.New == nil {
			w.gone(znode.TokensPath + "/" + ch.Old.TokenID)
		} else {
			w.token(ch.New)
		}
	}
	return w.out
}

func userEntity(user string) image.QuotaEntity {
	return image.QuotaEntity{User: image.QuotaName{Set: true, Name: user}}
}

// nodeCollector collects the desired znodes.
type nodeCollector struct {
	im   *image.Image
	o    WriteOptions
	out  Wanted
	done map[string]bool // entities that are already in out
}

func (w *nodeCollector) want(n Node) { w.out.Nodes = append(w.out.Nodes, n) }

func (w *nodeCollector) gone(path string) { w.want(Node{Path: path, Gone: true}) }

func (w *nodeCollector) problem(path string, severity znode.Severity, err error) {
	w.out.Problems = append(w.out.Problems, znode.Problem{Path: path, Severity: severity, Err: err})
}

// topicChange handles a topic that was created, changed or deleted. A topic that was deleted and recreated with the same name keeps its znodes, which
// get the new topic ID.
func (w *nodeCollector) topicChange(t image.TopicChange) {
	switch {
	case t.New != nil:
		w.topic(t.New)
		if t.Old == nil {
			w.config(image.Resource{Type: image.ResourceTopic, Name: t.New.Name})
		}
		for p := range t.Partitions() {
			if p.New != nil {
				w.partition(t.New.Name, p.ID, p.New)
			} else {
				w.gone(znode.StatePath(t.New.Name, p.ID))
				w.gone(znode.PartitionPath(t.New.Name, p.ID))
			}
		}
	case w.im.TopicByName(t.Old.Name) == nil:
		for id := range t.Old.Partitions() {
			w.gone(znode.StatePath(t.Old.Name, id))
			w.gone(znode.PartitionPath(t.Old.Name, id))
		}
		w.gone(znode.PartitionsPath(t.Old.Name))
		w.gone(znode.TopicConfigPath(t.Old.Name))
		w.gone(znode.TopicPath(t.Old.Name))
	default:
		again := w.im.TopicByName(t.Old.Name)
		for id := range t.Old.Partitions() {
			if again.Partition(id) == nil {
				w.gone(znode.StatePath(t.Old.Name, id))
				w.gone(znode.PartitionPath(t.Old.Name, id))
			}
		}
	}
}

// topic adds the topic znode and the parent znode of its partitions.
func (w *nodeCollector) topic(t *image.Topic) {
	node := znode.Topic{Name: t.Name, ID: t.ID, Partitions: map[kafka.PartitionID]znode.Assignment{}}
	for id, p := range t.Partitions() {
		node.Partitions[id] = znode.Assignment{Replicas: p.Replicas, Adding: p.Adding, Removing: p.Removing}
	}
	w.want(Node{Path: znode.TopicPath(t.Name), Data: node.Encode(), same: func(data []byte) bool {
		have, err := znode.DecodeTopic(t.Name, data)
		return err == nil && sameTopic(&have, &node)
	}})
	w.want(Node{Path: znode.PartitionsPath(t.Name)})
}

func sameTopic(a, b *znode.Topic) bool {
	if a.ID != b.ID || len(a.Partitions) != len(b.Partitions) {
		return false
	}
	for id, x := range a.Partitions {
		y, ok := b.Partitions[id]
		if !ok || !slices.Equal(x.Replicas, y.Replicas) || !sameSet(x.Adding, y.Adding) || !sameSet(x.Removing, y.Removing) {
			return false
		}
	}
	return true
}

// sameSet reports whether two lists contain the same brokers in any order.
func sameSet(a, b []kafka.BrokerID) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id kafka.BrokerID) bool { return !slices.Contains(b, id) })
}

// partition adds the partition znode and its state znode. The state is not rewritten if only the controller epoch differs.
func (w *nodeCollector) partition(topic string, id kafka.PartitionID, p *image.Partition) {
	w.want(Node{Path: znode.PartitionPath(topic, id)})
	s := znode.PartitionState{
		ControllerEpoch: w.o.ControllerEpoch, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, ISR: p.ISR, RecoveryState: int8(p.Recovery),
	}
	if len(s.ISR) == 0 {
		s.ISR = p.ELR // ZooKeeper mode elects only from the ISR, and these replicas have all committed records.
	}
	w.want(Node{Path: znode.StatePath(topic, id), Data: s.Encode(), Version: int32(p.PartitionEpoch), same: func(data []byte) bool {
		have, err := znode.DecodePartitionState(data)
		return err == nil && have.Leader == s.Leader && have.LeaderEpoch == s.LeaderEpoch && have.RecoveryState == s.RecoveryState && sameSet(have.ISR, s.ISR)
	}})
}

// producerIDs adds the producer ID block that ends just before the next unallocated ID. Apache Kafka writes the next block instead, so a rollback
// skips one block. kvorum writes back the same block that it read.
func (w *nodeCollector) producerIDs() {
	const block = 1000 // ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE
	ids := w.im.ProducerIDs()
	if ids.Next <= 0 {
		return
	}
	b := znode.ProducerIDBlock{Broker: ids.BrokerID, Start: max(0, ids.Next-block), End: ids.Next - 1}
	w.want(Node{Path: znode.ProducerIDBlockPath, Data: b.Encode(), same: func(data []byte) bool {
		have, err := znode.DecodeProducerIDBlock(data)
		return err == nil && have != nil && have.End == b.End
	}})
}

// token adds the znode of a delegation token.
func (w *nodeCollector) token(t *image.DelegationToken) {
	node := znode.Token{
		ID: t.TokenID, Owner: t.Owner, Requester: t.Requester, Renewers: t.Renewers,
		Issued: t.IssueTimestamp, Max: t.MaxTimestamp, Expires: t.ExpirationTimestamp,
	}
	w.want(Node{Path: znode.TokensPath + "/" + t.TokenID, Data: node.Encode(), same: func(data []byte) bool {
		have, err := znode.DecodeToken(data)
		renewers := slices.Equal(have.Renewers, node.Renewers)
		have.Renewers = node.Renewers
		return err == nil && renewers && reflect.DeepEqual(have, node)
	}})
}
