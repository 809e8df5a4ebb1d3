package quorum

import (
	"bytes"
	"log/slog"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
	"kvorum/security"
)

// TestFetchResponses covers the possible Fetch responses, in the order of Apache Kafka's checks (KafkaRaftClient.handleFetchRequest).
func TestFetchResponses(t *testing.T) {
	w := newTestController(t, nil)
	w.grow()
	state := w.wait(func(s *core.State) bool { return s.End == w.store.EndOffset() })
	end, epoch := state.End, state.Epoch
	other := "BAAAAAAAAAAAAAAAAAAAAA"
	type partition = kmsg.FetchRequestTopicPartition
	cases := []struct {
		name   string
		change func(*kmsg.FetchRequest, *partition)
		top    errcode.Code
		code   errcode.Code
		bytes  bool
		diverg kafka.LeaderEpoch // expected diverging epoch, or -1 for none
	}{
		{"from the start", nil, 0, 0, true, -1},
		{"from the end", func(_ *kmsg.FetchRequest, p *partition) {
			p.FetchOffset, p.LastFetchedEpoch = int64(end), int32(epoch)
		}, 0, 0, false, -1},
		{"no cluster id", func(r *kmsg.FetchRequest, _ *partition) { r.ClusterID = nil }, 0, 0, true, -1},
		{"wrong cluster ID", func(r *kmsg.FetchRequest, _ *partition) { r.ClusterID = &other }, errcode.InconsistentClusterID, 0, false, -1},
		{"wrong cluster ID and partition", func(r *kmsg.FetchRequest, p *partition) { r.ClusterID, p.Partition = &other, 1 },
			errcode.InconsistentClusterID, 0, false, -1},
		{"wrong partition", func(_ *kmsg.FetchRequest, p *partition) { p.Partition = 1 }, errcode.InvalidRequest, 0, false, -1},
		{"wrong topic", func(r *kmsg.FetchRequest, _ *partition) { r.Topics[0].TopicID = kafka.TopicID{1} }, errcode.InvalidRequest, 0,
			false, -1},
		{"two partitions", func(r *kmsg.FetchRequest, p *partition) {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, *p)
		}, errcode.InvalidRequest, 0, false, -1},
		{"negative wait", func(r *kmsg.FetchRequest, _ *partition) { r.MaxWaitMillis = -1 }, 0, errcode.InvalidRequest, false, -1},
		{"negative offset", func(_ *kmsg.FetchRequest, p *partition) { p.FetchOffset = -1 }, 0, errcode.InvalidRequest, false, -1},
		{"negative last fetched epoch", func(_ *kmsg.FetchRequest, p *partition) { p.LastFetchedEpoch = -1 }, 0, errcode.InvalidRequest, false, -1},
		{"last fetched epoch above the current epoch", func(_ *kmsg.FetchRequest, p *partition) { p.LastFetchedEpoch = p.CurrentLeaderEpoch + 1 }, 0,
			errcode.InvalidRequest, false, -1},
		{"older epoch", func(_ *kmsg.FetchRequest, p *partition) { p.CurrentLeaderEpoch-- }, 0, errcode.FencedLeaderEpoch, false, -1},
		{"newer epoch", func(_ *kmsg.FetchRequest, p *partition) { p.CurrentLeaderEpoch++ }, 0, errcode.UnknownLeaderEpoch, false, -1},
		{"past the log end", func(_ *kmsg.FetchRequest, p *partition) {
			p.FetchOffset, p.LastFetchedEpoch = int64(end)+5, int32(epoch)
		}, 0, 0, false, epoch},
		{"nonexistent epoch", func(_ *kmsg.FetchRequest, p *partition) { p.FetchOffset, p.LastFetchedEpoch = 2, 0 }, 0, 0, false, 0},
	}
	for _, version := range []int16{12, 13, 17, 18} {
		for _, c := range cases {
			req := w.fetchRequest(version, 0, 0)
			if version == 12 && c.name == "wrong topic" {
				req.Topics[0].Topic = "other"
			}
			if c.change != nil {
				c.change(req, &req.Topics[0].Partitions[0])
			}
			resp := w.send(req).(*kmsg.FetchResponse)
			if errcode.Code(resp.ErrorCode) != c.top {
				t.Errorf("v%d %s: top-level error %d, want %d", version, c.name, resp.ErrorCode, c.top)
			}
			if c.top != 0 {
				continue
			}
			p := resp.Topics[0].Partitions[0]
			if errcode.Code(p.ErrorCode) != c.code || len(p.RecordBatches) > 0 != c.bytes || kafka.LeaderEpoch(p.DivergingEpoch.Epoch) != c.diverg {
				t.Errorf("v%d %s: error %d, %d bytes, diverging %+v; want %d, %v, %d", version, c.name, p.ErrorCode, len(p.RecordBatches),
					p.DivergingEpoch, c.code, c.bytes, c.diverg)
			}
			if p.CurrentLeader.LeaderID != 100 || p.CurrentLeader.LeaderEpoch != int32(epoch) ||
				version >= 13 && resp.Topics[0].TopicID != kafka.MetadataTopicID {
				t.Errorf("v%d %s: leader %+v of topic %v", version, c.name, p.CurrentLeader, resp.Topics[0].TopicID)
			}
			if c.code == 0 && p.HighWatermark != int64(end) {
				t.Errorf("v%d %s: high watermark %d, want %d", version, c.name, p.HighWatermark, end)
			}
			if version >= 16 && (len(resp.Brokers) != 1 || resp.Brokers[0].NodeID != 100 || resp.Brokers[0].Port != 9000) {
				t.Errorf("v%d %s: endpoints %+v", version, c.name, resp.Brokers)
			}
		}
	}
}

// TestFetchWaits checks what completes a long poll: new records and, since v18, a high watermark that the replica does not know yet.
func TestFetchWaits(t *testing.T) {
	w := newTestController(t, nil)
	end := w.store.EndOffset()
	req := w.fetchRequest(18, end, w.store.LastEpoch())
	req.MaxWaitMillis = int32(testTimeout.Milliseconds())
	req.Topics[0].Partitions[0].HighWatermark = int64(end) - 1
	p := w.send(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if len(p.RecordBatches) > 0 || p.HighWatermark != int64(end) {
		t.Errorf("fetch with a stale high watermark returned %d bytes and high watermark %d", len(p.RecordBatches), p.HighWatermark)
	}
	req.Topics[0].Partitions[0].HighWatermark = int64(end)
	answered := make(chan *kmsg.FetchResponse, 1)
	go func() { answered <- w.send(req).(*kmsg.FetchResponse) }()
	done := make(chan bool)
	grown := newConn(t, w)
	go func() { grown.grow(); close(done) }()
	<-done
	p = (<-answered).Topics[0].Partitions[0]
	v, _, err := batch.Next(p.RecordBatches)
	if err != nil || v.BaseOffset() != end || p.HighWatermark != int64(v.EndOffset()) {
		t.Errorf("long poll returned %d bytes and high watermark %d (%v)", len(p.RecordBatches), p.HighWatermark, err)
	}
	// A controller that is not the leader does not serve the log.
	w.cluster.Elect(kafka.NoNode)
	w.wait(func(s *core.State) bool { return !s.Active })
	p = w.send(w.fetchRequest(17, 0, 0)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if errcode.Code(p.ErrorCode) != errcode.NotLeaderOrFollower || p.CurrentLeader.LeaderID != -1 {
		t.Errorf("former leader returned error %d, leader %d", p.ErrorCode, p.CurrentLeader.LeaderID)
	}
}

// newConn returns a copy of w that uses a new connection to the same controller.
func newConn(t *testing.T, w *testController) *testController {
	other := *w
	other.connect(w.conn.To())
	t.Cleanup(func() { other.conn.Close() })
	return &other
}

// TestEnvelope checks that the controller authorizes the forwarded client rather than the broker, rejects requests that cannot be forwarded, and
// returns NOT_CONTROLLER on the envelope itself.
func TestEnvelope(t *testing.T) {
	var audited bytes.Buffer // each line is written before the response is sent
	w := newTestController(t, func(cfg *ControllerConfig) {
		cfg.Audit = listener.NewAudit(slog.New(slog.NewTextHandler(&audited, nil)), true)
		cfg.Authorize = func(_ *image.Image, q security.Action) bool {
			return q.Principal == "User:ANONYMOUS" || q.Principal == "User:alice" && q.Host == "10.1.2.3"
		}
	})
	alter := setThrottled("x")
	for who, want := range map[string]errcode.Code{"alice": errcode.None, "mallory": errcode.ClusterAuthorizationFailed} {
		resp := w.send(envelopeOf(t, protocol.Principal{Type: "User", Name: who}, alter)).(*kmsg.EnvelopeResponse)
		if resp.ErrorCode != 0 {
			t.Fatalf("%s: got envelope error %d", who, resp.ErrorCode)
		}
		inner := kmsg.NewPtrIncrementalAlterConfigsResponse()
		inner.SetVersion(1)
		if id, err := protocol.ReadResponse(resp.ResponseData, inner); err != nil || id != 9 {
			t.Fatalf("%s: %v, correlation id %d", who, err, id)
		}
		if got := errcode.Code(inner.Resources[0].ErrorCode); got != want {
			t.Errorf("%s: got %s, want %s", who, got, want)
		}
	}
	outer := func(inner kmsg.Request) errcode.Code {
		return errcode.Code(w.send(envelopeOf(t, protocol.Principal{Type: "User", Name: "alice"}, inner)).(*kmsg.EnvelopeResponse).ErrorCode)
	}
	if got := outer(w.fetchRequest(17, 0, 0)); got != errcode.InvalidRequest {
		t.Errorf("forwarded Fetch: got %s", got)
	}
	w.cluster.Elect(kafka.NoNode)
	w.wait(func(s *core.State) bool { return !s.Active })
	if got := outer(alter); got != errcode.NotController {
		t.Errorf("envelope to a standby controller: got %s", got)
	}
	for _, want := range []string{
		`msg=audit outcome=ok api=IncrementalAlterConfigs principal=User:alice client=10.1.2.3 `,
		`msg=audit outcome=denied api=IncrementalAlterConfigs principal=User:mallory client=10.1.2.3 `,
		`forwarded=true forwarder=127.0.0.1 resources="BROKER: (SET leader.replication.throttled.replicas)" errors=CLUSTER_AUTHORIZATION_FAILED`,
	} {
		if !strings.Contains(audited.String(), want) {
			t.Errorf("missing %q in\n%s", want, audited.String())
		}
	}
	if n := strings.Count(audited.String(), "\n"); n != 2 {
		t.Errorf("got %d audit lines, want 2", n)
	}
}

// TestForwardedInProcess checks that requests forwarded by the broker on the same node are authorized and audited like envelopes, and are declined if
// this controller is not active.
func TestForwardedInProcess(t *testing.T) {
	var audited bytes.Buffer
	w := newTestController(t, func(cfg *ControllerConfig) {
		cfg.Audit = listener.NewAudit(slog.New(slog.NewTextHandler(&audited, nil)), true)
		cfg.Authorize = func(_ *image.Image, q security.Action) bool {
			return q.Principal == "User:alice" && q.Host == "10.1.2.3"
		}
	})
	send := func(who string, body kmsg.Request) kmsg.Response {
		key := protocol.Key(body.Key())
		api, _ := protocol.Lookup(key)
		r := &protocol.Request{Header: protocol.Header{Key: key, Version: body.GetVersion()}, API: api, Body: body}
		return w.ctl.Forwarded(t.Context(), protocol.Principal{Type: "User", Name: who}, netip.MustParseAddr("10.1.2.3"),
			netip.MustParseAddr("127.0.0.1"), r)
	}
	alter := setThrottled("x")
	for who, want := range map[string]errcode.Code{"alice": errcode.None, "mallory": errcode.ClusterAuthorizationFailed} {
		if got := errcode.Code(send(who, alter).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode); got != want {
			t.Errorf("%s: got %s, want %s", who, got, want)
		}
	}
	if got := send("alice", w.fetchRequest(17, 0, 0)); got != nil {
		t.Errorf("forwarded Fetch: got %v, want nil", got)
	}
	w.cluster.Elect(kafka.NoNode)
	w.wait(func(s *core.State) bool { return !s.Active })
	if got := send("alice", alter); got != nil {
		t.Errorf("standby controller: got %v, want nil", got)
	}
	if text := audited.String(); strings.Count(text, "\n") != 2 || strings.Count(text, `forwarded=true forwarder=127.0.0.1 resources="BROKER:`) != 2 {
		t.Errorf("want two audited requests, got\n%s", text)
	}
}

// unserved lists the controller listener APIs that Controller does not serve, with the reason for each.
var unserved = map[string]string{
	"Vote":             "Raft elects the leader over its own listener",
	"BeginQuorumEpoch": "a claim in the log starts an epoch",
	"EndQuorumEpoch":   "Raft transfers leadership over its own listener",

	"DescribeLogDirs":              "the node binds it, because the node has the disk information (Config.Own)",
	"DescribeDelegationToken":      "brokers serve it from their image",
	"DescribeUserSCRAMCredentials": "brokers serve it from their image",
}

// TestAdvertisedAPIsAreBound checks that every unbound controller API in the table is listed in unserved, and that ApiVersions advertises exactly the
// bound APIs.
func TestAdvertisedAPIsAreBound(t *testing.T) {
	w := newTestController(t, nil)
	h := w.ctl.Handlers()
	missing := h.Unbound()
	for _, k := range missing {
		name := kmsg.NameForKey(int16(k))
		if unserved[name] == "" && k < 20000 {
			t.Errorf("%s (%d) is in the table for controllers, but not bound", name, k)
		}
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = 3
	req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
	resp := w.send(req).(*kmsg.ApiVersionsResponse)
	for _, a := range resp.ApiKeys {
		if slices.Contains(missing, protocol.Key(a.ApiKey)) {
			t.Errorf("%s is advertised but not bound", kmsg.NameForKey(a.ApiKey))
		}
	}
	announced := func(key kmsg.Key) bool {
		return slices.ContainsFunc(resp.ApiKeys, func(a kmsg.ApiVersionsResponseApiKey) bool { return a.ApiKey == key.Int16() })
	}
	for key := range core.APIs() {
		if !announced(kmsg.Key(key)) && protocol.Key(key) < protocol.FirstOwnKey {
			t.Errorf("%s is bound but not advertised", kmsg.NameForKey(key))
		}
	}
	features := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		features[f.Name] = f.MaxVersionLevel
	}
	if features["metadata.version"] != int16(testLevel) || features["kraft.version"] != 1 || resp.FinalizedFeaturesEpoch < 0 {
		t.Errorf("finalized features %v of epoch %d", features, resp.FinalizedFeaturesEpoch)
	}
}

func TestTooManyResourcesDoNotReachTheLoop(t *testing.T) {
	w := newTestController(t, func(*ControllerConfig) {})
	for n, want := range map[int]errcode.Code{maxResources: errcode.InvalidRequest, maxResources + 1: errcode.PolicyViolation} {
		resp := w.send(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000, TopicNames: make([]string, n)})
		if code := firstError(reflect.ValueOf(resp)); code != want {
			t.Errorf("%d topics: got %s, want %s", n, code, want)
		}
	}
}

// TestAuthorization checks that an authorizer that denies everything blocks every API that requires a cluster permission.
func TestAuthorization(t *testing.T) {
	w := newTestController(t, func(cfg *ControllerConfig) {
		cfg.Authorize = func(*image.Image, security.Action) bool { return false }
	})
	h := w.ctl.Handlers()
	unbound := h.Unbound()
	guarded := 0
	for api := range protocol.APIs {
		if api.Listeners&protocol.Controller == 0 || slices.Contains(unbound, api.Key) || api.Rule(protocol.Controller).Reason != "" {
			continue
		}
		guarded++
		req := kmsg.RequestForKey(int16(api.Key))
		req.SetVersion(api.Max)
		fill(req, w)
		resp := w.send(req)
		if code := firstError(reflect.ValueOf(resp)); code != errcode.ClusterAuthorizationFailed {
			t.Errorf("unauthorized %s: got %s", api.Name, code)
		}
	}
	if guarded < 10 {
		t.Errorf("only %d APIs require authorization, want at least 10", guarded)
	}
}

// fill adds the minimum elements to a request that its response needs to carry an error code.
func fill(req kmsg.Request, w *testController) {
	switch r := req.(type) {
	case *kmsg.FetchRequest:
		*r = *w.fetchRequest(r.Version, 0, 0)
	case *kmsg.EnvelopeRequest:
		*r = *envelopeOf(w.t, protocol.Principal{Type: "User", Name: "alice"}, describeQuorumRequest())
	case *kmsg.CreateACLsRequest:
		r.Creations = append(r.Creations, kmsg.NewCreateACLsRequestCreation())
	case *kmsg.DeleteACLsRequest:
		r.Filters = append(r.Filters, kmsg.NewDeleteACLsRequestFilter())
	case *kmsg.AlterClientQuotasRequest:
		r.Entries = append(r.Entries, kmsg.NewAlterClientQuotasRequestEntry())
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		d := kmsg.NewAlterUserSCRAMCredentialsRequestDeletion()
		d.Name, d.Mechanism = "alice", 1
		r.Deletions = append(r.Deletions, d)
	}
}

// firstError returns the first nonzero error code in a response.
func firstError(v reflect.Value) errcode.Code {
	switch v.Kind() {
	case reflect.Pointer:
		return firstError(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			if code := firstError(v.Index(i)); code != 0 {
				return code
			}
		}
	case reflect.Struct:
		if f := v.FieldByName("ErrorCode"); f.IsValid() && f.Int() != 0 {
			return errcode.Code(f.Int())
		}
		for i := range v.NumField() {
			if code := firstError(v.Field(i)); code != 0 {
				return code
			}
		}
	}
	return 0
}

// TestDescribeQuorumAndCluster checks the DescribeQuorum and DescribeCluster fields that tools use.
func TestDescribeQuorumAndCluster(t *testing.T) {
	w := newTestController(t, nil)
	at := w.fetchRequest(17, w.store.EndOffset(), w.store.LastEpoch())
	at.Topics[0].Partitions[0].ReplicaDirectoryID = kafka.DirectoryID{4}
	w.send(at)
	resp := w.send(describeQuorumRequest()).(*kmsg.DescribeQuorumResponse)
	p := resp.Topics[0].Partitions[0]
	if p.LeaderID != 100 || p.HighWatermark != int64(w.store.EndOffset()) || len(p.CurrentVoters) != 3 || len(p.Observers) != 1 ||
		len(resp.Nodes) != 3 {
		t.Fatalf("got quorum %+v, nodes %+v", p, resp.Nodes)
	}
	if resp.ErrorMessage == nil || p.ErrorMessage == nil {
		t.Error("got a null error message, want an empty one")
	}
	if o := p.Observers[0]; o.ReplicaID != 1 || o.ReplicaDirectoryID != (kafka.DirectoryID{4}) ||
		o.LogEndOffset != int64(w.store.EndOffset()) || o.LastCaughtUpTimestamp != o.LastFetchTimestamp {
		t.Errorf("got observer %+v", o)
	}
	if v := p.CurrentVoters[0]; v.ReplicaID != 100 || v.LogEndOffset != int64(w.store.EndOffset()) {
		t.Errorf("got leader %+v", v)
	}
	cluster := kmsg.NewPtrDescribeClusterRequest()
	cluster.Version, cluster.EndpointType = 1, 2
	c := w.send(cluster).(*kmsg.DescribeClusterResponse)
	if c.ErrorCode != 0 || c.ClusterID != w.cfg.ClusterID || c.ControllerID != 100 || len(c.Brokers) != 3 || c.Brokers[0].Port != 9000 ||
		c.EndpointType != 2 {
		t.Errorf("got cluster %+v", c)
	}
	cluster.EndpointType = 1
	if c := w.send(cluster).(*kmsg.DescribeClusterResponse); errcode.Code(c.ErrorCode) != errcode.MismatchedEndpointType {
		t.Errorf("broker endpoint type: got error %d, want MISMATCHED_ENDPOINT_TYPE", c.ErrorCode)
	}
}

// TestClusterAuthorizedOperations checks that DescribeCluster reports authorized operations only on request.
func TestClusterAuthorizedOperations(t *testing.T) {
	w := newTestController(t, func(cfg *ControllerConfig) {
		cfg.Authorize = func(_ *image.Image, q security.Action) bool {
			return q.Operation == int8(kmsg.ACLOperationAlter) || q.Operation == int8(kmsg.ACLOperationDescribe)
		}
	})
	for requested, want := range map[bool]int32{false: math.MinInt32, true: 1<<kmsg.ACLOperationAlter | 1<<kmsg.ACLOperationDescribe} {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.Version, req.EndpointType, req.IncludeClusterAuthorizedOperations = 1, 2, requested
		if c := w.send(req).(*kmsg.DescribeClusterResponse); c.ErrorCode != 0 || c.ClusterAuthorizedOperations != want {
			t.Errorf("IncludeClusterAuthorizedOperations=%t: got %+v", requested, c)
		}
	}
}

// TestHostsUseJavaFormat checks that decisions and ACLs see a client's address in the format that Apache Kafka's controllers use.
func TestHostsUseJavaFormat(t *testing.T) {
	var requested string
	allow := func(_ *image.Image, q security.Action) bool { requested = q.Host; return true }
	c := &Controller{cfg: ControllerConfig{Authorize: allow}}
	c.state.Store(&core.State{Image: image.Empty()})
	for client, want := range map[string]string{"::1": "0:0:0:0:0:0:0:1", "::ffff:10.0.0.1": "10.0.0.1"} {
		who := c.caller(origin{client: netip.MustParseAddr(client)})
		if who.Allowed(3, 2, "t"); who.Host != want || requested != want {
			t.Errorf("%s: got %s in decisions and %s in the authorizer, want %s", client, who.Host, requested, want)
		}
	}
}
