package kvorumtest_test

import (
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/mirrors"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol"
	"kvorum/protocol/mirror"
)

// kafka20 has the latest versions that Apache Kafka 2.0 supports. DescribeConfigs, DescribeAcls and DescribeLogDirs are absent, as in some other
// implementations.
var kafka20 = map[kmsg.Key]int16{
	kmsg.Fetch: 8, kmsg.ListOffsets: 3, kmsg.Metadata: 6, kmsg.OffsetFetch: 4, kmsg.FindCoordinator: 2, kmsg.DescribeGroups: 2, kmsg.ListGroups: 2,
	kmsg.SASLHandshake: 1, kmsg.ApiVersions: 2, kmsg.SASLAuthenticate: 0,
}

// relayAsKafka20 passes one connection's requests to a broker. It limits the mirror's connections to the versions in kafka20.
func relayAsKafka20(t *testing.T, client net.Conn, address string) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer broker.Close()
	write := func(to net.Conn, frame []byte) {
		_, _ = to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	}
	for {
		frame, err := protocol.ReadFrame(client, 1<<20, nil)
		if err != nil {
			return
		}
		write(broker, frame)
		req := must(protocol.Decode(frame))
		if frame, err = protocol.ReadFrame(broker, 1<<20, nil); err != nil {
			return
		}
		key, fromMirror := kmsg.Key(req.Body.Key()), *req.ClientID == "kvorum-mirror-old"
		if latest, ok := kafka20[key]; fromMirror && (!ok || req.Body.GetVersion() > latest) {
			t.Errorf("the mirror sent version %d of %s", req.Body.GetVersion(), key.Name())
		}
		if resp, ok := req.Response().(*kmsg.ApiVersionsResponse); ok && fromMirror {
			id := must(protocol.ReadResponse(frame, resp))
			resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { _, ok := kafka20[kmsg.Key(k.ApiKey)]; return !ok })
			for i, k := range resp.ApiKeys {
				resp.ApiKeys[i].MaxVersion = kafka20[kmsg.Key(k.ApiKey)]
			}
			frame = protocol.AppendResponse(nil, id, resp)[4:]
		}
		write(client, frame)
	}
}

func TestSourceWithOldVersionsAndMissingAPIs(t *testing.T) {
	t.Parallel()
	const name = "old"
	relay := must(net.Listen("tcp", "127.0.0.1:0"))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	t.Cleanup(func() { relay.Close() })
	c := clusters{
		startSource(t, kvorumtest.Property("advertised.listeners", "CLIENTS://"+relay.Addr().String()+",PLAINTEXT://127.0.0.1:0")), startDestination(t, 1),
	}
	running.Go(func() {
		for {
			conn, err := relay.Accept()
			if err != nil {
				return
			}
			running.Go(func() { relayAsKafka20(t, conn, c.source.Bootstrap) })
		}
	})
	c.source.createTopic(t, name, 1)
	c.source.produce(t, name, 10, 1)
	c.source.commit(t, name, name, 4)
	settings := mirror.Settings{Source: []string{relay.Addr().String()}, Topics: name, Groups: "old|unused", ACLs: true}
	p := must(mirrors.Preflight(t.Context(), c.destination.admin, name, settings, as("ops")))
	equal(t, "preflight", []any{kinds(p.Findings), p.Groups, p.Topics[0].ID.IsZero()}, "[[acl-not-copied: unsupported-config:old] 1 true]")

	m := c.destination.createMirror(t, name, settings, as("ops"))
	m.sync()
	c.destination.awaitEnd(t, name, 10)
	m.alter(mirror.Change{Action: mirror.Pause})
	equal(t, "groups", m.sync().Groups, "[{old [old] false 0  false}]")
	equal(t, "offset", c.destination.committed(t, name, name), "4 -1 note")
	equal(t, "configs", c.destination.overrides(t, name), "[retention.ms=-1]")

	c.source.deleteTopic(t, name)
	c.source.createTopic(t, name, 1)
	c.source.commit(t, name, name, 1)
	equal(t, "skipped", m.sync().Groups[0].Skipped, "topic old has fewer records at the source than in this cluster, so it may have been recreated")
	equal(t, "offset after the topic was recreated", c.destination.committed(t, name, name), "4 -1 note")
}
