package controller

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// AlterMirror, a kvorum extension, creates, changes, promotes or deletes a mirror.
func AlterMirror(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	d, err := alterMirror(in, req)
	res.ErrorCode, res.ErrorMessage = report(err)
	return d, res
}

func alterMirror(in Input, req *protocol.DocumentRequest) (Decision, *errcode.Error) {
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		return Decision{}, err
	}
	change, err := mirrorstate.ReadChange(req.Subject, req.Document)
	if err != nil {
		return Decision{}, err
	}
	topics := newMirrorTopics(in, in.Caller.Principal)
	records, err := mirrorstate.Alter(topics.input(), change)
	if change.ValidateOnly {
		return Decision{}, err
	}
	return topics.decision(records), err
}

// ReportMirror, a kvorum extension, applies what a broker has found at a mirror's source, and stores the stop points of sealed partitions.
func ReportMirror(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	d, document, err := reportMirror(in, req)
	res.Document = document
	res.ErrorCode, res.ErrorMessage = report(err)
	return d, res
}

func reportMirror(in Input, req *protocol.DocumentRequest) (Decision, []byte, *errcode.Error) {
	if err := in.Caller.authorizeCluster(opClusterAction); err != nil {
		return Decision{}, nil, err
	}
	r, err := mirrorstate.ReadReport(req.Document)
	if err != nil {
		return Decision{}, nil, err
	}
	m, _ := mirrorstate.Mirrors.Get(in.Image, r.Mirror)
	topics := newMirrorTopics(in, m.Principal)
	records, result, err := mirrorstate.Report(topics.input(), r)
	if err != nil {
		return Decision{}, nil, err
	}
	document, _ := json.Marshal(result) // A map of strings always encodes.
	return topics.decision(records), document, nil
}

// mirrorTopics implements mirrorstate.Controller for one request.
type mirrorTopics struct {
	in       Input
	guard    *guardrail.Checker
	creation topicCreation
}

// newMirrorTopics returns a mirrorTopics whose changes are subject to the guardrails of principal. The request has been authorized as a whole.
func newMirrorTopics(in Input, principal string) *mirrorTopics {
	in.Caller = Caller{Principal: principal}
	guard := in.guardrails()
	return &mirrorTopics{in: in, guard: guard, creation: topicCreation{in: in, guard: guard, res: new(kmsg.CreateTopicsResponse)}}
}

func (m *mirrorTopics) input() mirrorstate.Input {
	return mirrorstate.Input{
		Image: m.in.Image, NowMs: m.in.WallMs(), ClusterID: m.in.Settings.ClusterID, Principal: m.in.Caller.Principal, Controller: m, Cache: m.in.mirrorCache(),
	}
}

func (m *mirrorTopics) decision(records []record.Message) Decision {
	return Decision{Records: records, Atomic: true, Violations: m.guard.Tallies()}
}

func (in Input) mirrorCache() *mirrorstate.Cache {
	if in.Memo == nil {
		return nil
	}
	return &in.Memo.mirrors
}

// CreateTopic implements mirrorstate.Controller.
func (m *mirrorTopics) CreateTopic(name string, partitions int, factor int16, configs map[string]string) (kafka.TopicID, []record.Message, *errcode.Error) {
	req := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(partitions), ReplicationFactor: cmp.Or(factor, -1)}
	for key, value := range configs {
		req.Configs = append(req.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	m.creation.records = nil
	created, err := m.creation.decide(&req)
	return created.TopicID, m.creation.records, err
}

// AddPartitions implements mirrorstate.Controller.
func (m *mirrorTopics) AddPartitions(topic string, total int) ([]record.Message, *errcode.Error) {
	return addPartitions(m.in, m.guard, &kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: int32(total)}, nil)
}

// SetConfigs implements mirrorstate.Controller.
func (m *mirrorTopics) SetConfigs(topic string, configs map[string]string) ([]record.Message, *errcode.Error) {
	c := &configChange{resource: image.Resource{Type: image.ResourceTopic, Name: topic}, write: make(map[string]*string, len(configs))}
	current := configValues(m.in.Image, c.resource)
	for key, value := range configs {
		c.add(current, key, &value)
	}
	if len(c.write) == 0 {
		return nil, nil
	}
	if err := checkConfigChange(m.in, m.guard, c); err != nil {
		return nil, err
	}
	var records []record.Message
	for _, key := range sortedKeys(c.write) {
		records = append(records, configRecord(c.resource, key, c.write[key]))
	}
	return append(records, clearELR(m.in.Image, records)...), nil
}

// IsInternal implements mirrorstate.Controller.
func (m *mirrorTopics) IsInternal(topic string) bool {
	return kafka.InternalTopic(topic) || topic == kafka.RemoteMetadataTopic || topic == kafka.MetadataTopic ||
		topic != "" && topic == strings.TrimSpace(m.in.Settings.Static["kvorum.audit.topic"])
}

// CheckSupport implements mirrorstate.Controller. A stopped broker counts with the release that it last registered with.
func (m *mirrorTopics) CheckSupport(action string) *errcode.Error {
	if m.in.Migrating() {
		return errcode.New(errcode.InvalidRequest, "Cannot %s during a ZooKeeper migration, because ZooKeeper cannot store mirrors. "+
			"Finalize the migration first.", action)
	}
	for b := range m.in.Image.Brokers() {
		if !image.HasFeature(b.Features, image.FeatureMirror) {
			return errcode.New(errcode.UnsupportedVersion, "Cannot %s: broker %d runs Apache Kafka or a kvorum release without mirrors, "+
				"and would accept writes to a mirror topic. Upgrade or unregister the broker first.", action, b.ID)
		}
	}
	return checkVoterSupport(m.in, image.FeatureProducerReset, action)
}
