package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

func TestConfigsThatBreakARollbackWaitForFinalization(t *testing.T) {
	for _, c := range []struct {
		change, want string
		direct       bool
	}{
		{change: "orders remote.log.copy.disable=TRUE", want: "fail to start"},
		{change: "orders leader.replication.throttled.replicas=0:2147483648", want: "32-bit"},
		{change: "orders max.decompressed.message.bytes=5", want: "do not support"},
		{change: "orders segment.index.bytes=11", want: "12 bytes"},
		{change: "broker: kvorum.scrub.interval.ms=5", want: "do not support"},
		{change: "broker:+1 log.retention.ms=5", want: "written as 1"},
		{change: "broker:1 listener.name.x.ssl.key.password=secret", want: "password.encoder.secret"},
		{change: "broker:1 log.retention.ms=${file:/f:k}", want: "config.providers"},
		{change: "broker: log.cleaner.min.compaction.lag.ms=11", want: "broker 2 could not apply"},
		{change: "broker: log.flush.interval.ms=-1", want: "could not apply"},
		{change: "broker: log.retention.ms=0", want: "could not apply", direct: true},
		{change: "broker: log.retention.ms=soon", want: "Not a number", direct: true},
		{change: "broker: metric.reporters=Missing", want: "send the request to a broker", direct: true},
	} {
		t.Run(c.change, func(t *testing.T) {
			g := newGuarded(t)
			g.in.Caller.Forwarded = !c.direct
			g.fold(zkState(image.ZkMigration).Records...)
			g.accepts(g.create(kmsg.CreateTopicsRequestTopic{Topic: "orders", NumPartitions: 1, ReplicationFactor: 1}))
			g.accepts(g.configure("broker:2 log.cleaner.max.compaction.lag.ms=10"))
			g.fails(g.configure(c.change), errcode.InvalidConfig, c.want)
			g.fold(zkState(image.ZkPostMigration).Records...)
			g.accepts(g.configure(c.change))

			// A value that an earlier release stored blocks no other change, and can be removed.
			g.fold(zkState(image.ZkMigration).Records...)
			g.accepts(g.configure("orders retention.bytes=5"))
			g.accepts(g.configure("broker: log.retention.bytes=5"))
			removal, _, _ := strings.Cut(c.change, "=")
			g.accepts(g.configure(removal))
		})
	}
}

func TestZNodesStayWithinZooKeepersLimit(t *testing.T) {
	g := newGuarded(t)
	g.in.Settings.AuthorizerConfigured = true
	g.fold(zkState(image.ZkMigration).Records...)
	g.fails(g.create(kmsg.CreateTopicsRequestTopic{Topic: "wide", NumPartitions: 70_000, ReplicationFactor: 3}), errcode.InvalidPartitions, "jute.maxbuffer")
	g.accepts(g.create(kmsg.CreateTopicsRequestTopic{Topic: "wide", NumPartitions: 10_000, ReplicationFactor: 3}))
	g.fails(g.grow("wide", 70_000), errcode.InvalidPartitions, "jute.maxbuffer")

	allow := func(topic, users string) guardedOutcome {
		req := kmsg.NewPtrCreateACLsRequest()
		for i := range 20 {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Host: "*",
				Principal: fmt.Sprint("User:", strings.Repeat(users, 30_000), i), Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
			})
		}
		d, res := CreateAcls(g.in, req)
		return g.done(d, res.Results[19].ErrorCode, res.Results[19].ErrorMessage)
	}
	allow("wide", "a")
	if allow("other", "a"); g.in.Image.ACLCount() != 40 {
		t.Errorf("%d ACLs were created, want 40", g.in.Image.ACLCount())
	}
	g.fails(allow("wide", "b"), errcode.InvalidRequest, "jute.maxbuffer")
}
