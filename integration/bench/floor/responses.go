package floor

import (
	"fmt"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// apis lists the requests that an idempotent producer needs, in versions that identify topics by name.
var apis = []kmsg.ApiVersionsResponseApiKey{
	{ApiKey: int16(kmsg.Produce), MinVersion: 3, MaxVersion: 9},
	{ApiKey: int16(kmsg.Metadata), MinVersion: 1, MaxVersion: 9},
	{ApiKey: int16(kmsg.ApiVersions), MaxVersion: 3},
	{ApiKey: int16(kmsg.InitProducerID), MaxVersion: 4},
}

// response returns the successful response to a request.
func (c Config) response(req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		resp.ApiKeys = apis
	case *kmsg.InitProducerIDResponse:
		resp.ProducerID = 1
	case *kmsg.MetadataResponse:
		return resp, c.describe(req.(*kmsg.MetadataRequest), resp)
	case *kmsg.ProduceResponse:
		acknowledge(req.(*kmsg.ProduceRequest), resp)
	default:
		return nil, fmt.Errorf("unsupported request %s", kmsg.NameForKey(req.Key()))
	}
	return resp, nil
}

// describe reports that every requested topic exists.
func (c Config) describe(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) error {
	for id, address := range c.Clients {
		at, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(id), Host: at.Addr().String(), Port: int32(at.Port())})
	}
	for _, requested := range req.Topics {
		topic := kmsg.MetadataResponseTopic{Topic: requested.Topic}
		for p := range c.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{Partition: p, Leader: p % Replicas})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return nil
}

func acknowledge(req *kmsg.ProduceRequest, resp *kmsg.ProduceResponse) {
	for _, t := range req.Topics {
		topic := kmsg.ProduceResponseTopic{Topic: t.Topic, Partitions: make([]kmsg.ProduceResponseTopicPartition, len(t.Partitions))}
		for i, p := range t.Partitions {
			topic.Partitions[i].Default()
			topic.Partitions[i].Partition = p.Partition
		}
		resp.Topics = append(resp.Topics, topic)
	}
}
