package protocol

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// TestRecordedFramesRoundTrip checks that frames recorded between Apache Kafka 3.9.2 and 4.3.1 brokers and controllers decode and encode to the same
// bytes.
func TestRecordedFramesRoundTrip(t *testing.T) {
	data, err := os.ReadFile("testdata/frames.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var kafka, dir, text string
		var key, version int16
		if _, err := fmt.Sscan(line, &kafka, &dir, &key, &version, &text); err != nil {
			t.Fatal(err)
		}
		frame, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprintf("%s %s %s v%d", kafka, dir, Key(key), version)
		if dir == "response" {
			checkResponseRoundTrip(t, name, key, version, frame)
		} else {
			checkRequestRoundTrip(t, name, frame)
		}
	}
}

func checkRequestRoundTrip(t *testing.T, name string, frame []byte) {
	req, err := Decode(frame)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	again := AppendRequest(nil, req.CorrelationID, req.ClientID, req.Body)[4:]
	if !bytes.Equal(again, frame) {
		t.Errorf("%s:\n%x was re-encoded as\n%x", name, frame, again)
	}
	env, ok := req.Body.(*kmsg.EnvelopeRequest)
	if !ok {
		return
	}
	e, err := OpenEnvelope(env, func(Key, int16) error { return nil })
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if e.Principal != Anonymous || e.Client != netip.MustParseAddr("127.0.0.1") || e.Request.Key != 19 {
		t.Errorf("%s: %+v", name, e)
	}
	if !bytes.Equal(AppendPrincipal(nil, e.Principal), env.RequestPrincipal) {
		t.Errorf("%s: principal %x", name, env.RequestPrincipal)
	}
}

func checkResponseRoundTrip(t *testing.T, name string, key, version int16, frame []byte) {
	resp := kmsg.ResponseForKey(key)
	resp.SetVersion(version)
	id, err := ReadResponse(frame, resp)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if again := AppendResponse(nil, id, resp)[4:]; !bytes.Equal(again, frame) {
		t.Errorf("%s:\n%x was re-encoded as\n%x", name, frame, again)
	}
}

func TestResponseHead(t *testing.T) {
	for _, v := range []int16{4, 18} {
		req := kmsg.NewPtrFetchRequest()
		req.Version = v
		r, err := Decode(AppendRequest(nil, 42, nil, req)[4:])
		if err != nil {
			t.Fatal(err)
		}
		resp := r.Response()
		body := resp.AppendTo(nil)
		if got, want := append(AppendResponseHead(nil, r, len(body)), body...), AppendResponse(nil, 42, resp); !bytes.Equal(got, want) {
			t.Errorf("version %d: %x, want %x", v, got, want)
		}
	}
}

func request(t *testing.T, body kmsg.Request) *Request {
	t.Helper()
	r, err := Decode(AppendRequest(nil, 9, nil, body)[4:])
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestEnvelope(t *testing.T) {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 7
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "a", NumPartitions: 1, ReplicationFactor: 1}}
	heartbeat := kmsg.NewPtrBrokerHeartbeatRequest()
	whole := func(r kmsg.Request) []byte { return AppendRequest(nil, 5, nil, r)[4:] }
	alice := AppendPrincipal(nil, Principal{"User", "alice", true})
	home := []byte{127, 0, 0, 1}
	old := whole(create)
	old[3] = 99
	serve := func(Key, int16) error { return nil }
	for name, tc := range map[string]struct {
		data, principal, client []byte
		served                  func(Key, int16) error
		code                    errcode.Code
	}{
		"good":                {whole(create), alice, home, serve, errcode.None},
		"ipv6":                {whole(create), alice, make([]byte, 16), serve, errcode.None},
		"no principal":        {whole(create), nil, home, serve, errcode.PrincipalDeserializationFailure},
		"principal version 1": {whole(create), append([]byte{0, 1}, alice[2:]...), home, serve, errcode.PrincipalDeserializationFailure},
		"truncated principal": {whole(create), alice[:5], home, serve, errcode.PrincipalDeserializationFailure},
		"bad address":         {whole(create), alice, home[:3], serve, errcode.InvalidRequest},
		"no header":           {nil, alice, home, serve, errcode.InvalidRequest},
		"unknown key":         {[]byte{9, 9, 0, 0, 0, 0, 0, 0}, alice, home, serve, errcode.InvalidRequest},
		"not forwardable":     {whole(heartbeat), alice, home, serve, errcode.InvalidRequest},
		"unknown version":     {old, alice, home, serve, errcode.UnsupportedVersion},
		"truncated body":      {whole(create)[:14], alice, home, serve, errcode.UnsupportedVersion},
		"not bound":           {whole(create), alice, home, func(Key, int16) error { return errcode.UnsupportedVersion.Err() }, errcode.UnsupportedVersion},
	} {
		env := kmsg.NewPtrEnvelopeRequest()
		env.RequestData, env.RequestPrincipal, env.ClientHostAddress = tc.data, tc.principal, tc.client
		e, err := OpenEnvelope(env, tc.served)
		if errcode.CodeOf(err) != tc.code {
			t.Errorf("%s: %v", name, err)
		}
		if tc.code == errcode.None && (e.Principal.String() != "User:alice" || !e.Principal.TokenAuthenticated ||
			e.Request.Body.(*kmsg.CreateTopicsRequest).Topics[0].Topic != "a") {
			t.Errorf("%s: %+v", name, e)
		}
		if FailEnvelope(err).ErrorCode != int16(tc.code) {
			t.Errorf("%s: the response does not have error %s", name, tc.code)
		}
	}
}

// The cost of an Envelope includes the cost of its inner request. Nested envelopes are never opened, so they add no cost at any depth.
func TestEnvelopeCost(t *testing.T) {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 7
	create.Topics = make([]kmsg.CreateTopicsRequestTopic, 1000)
	inner := AppendRequest(nil, 5, nil, create)[4:]
	wrap := func(frame []byte) []byte {
		env := kmsg.NewPtrEnvelopeRequest()
		env.RequestData = frame
		return AppendRequest(nil, 5, nil, env)[4:]
	}
	alone, err := Check(inner)
	if err != nil {
		t.Fatal(err)
	}
	once, err := Check(wrap(inner))
	if err != nil || once.Cost <= alone.Cost {
		t.Errorf("got cost %d for the envelope and %d for the inner request, %v", once.Cost, alone.Cost, err)
	}
	deep := inner
	for range 1000 {
		deep = wrap(deep)
	}
	if c, err := Check(deep); err != nil || c.Cost >= alone.Cost {
		t.Errorf("1,000 nested envelopes have cost %d, %v", c.Cost, err)
	}
}

func TestSealEnvelope(t *testing.T) {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 7
	inner := request(t, create)
	resp := inner.Response().(*kmsg.CreateTopicsResponse)
	resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "a"}, {Topic: "b"}}
	sealed := SealEnvelope(inner, resp)
	got := inner.Response()
	if id, err := ReadResponse(sealed.ResponseData, got); err != nil || id != 9 || sealed.ErrorCode != 0 || !reflect.DeepEqual(got, resp) {
		t.Errorf("id %d, %+v, %v", id, got, err)
	}
	resp.Topics[1].ErrorCode = int16(errcode.NotController)
	if sealed := SealEnvelope(inner, resp); sealed.ErrorCode != int16(errcode.NotController) || sealed.ResponseData != nil {
		t.Errorf("inner NOT_CONTROLLER: got envelope %+v", sealed)
	}
}

func TestStandbyControllerRedirectsDescribeQuorumOfApacheKafkaBrokers(t *testing.T) {
	for id, want := range map[ForwardID]errcode.Code{{}: errcode.NotController, {1}: errcode.None} {
		inner := request(t, kmsg.NewPtrDescribeQuorumRequest())
		inner.ForwardID = id
		resp := inner.Response().(*kmsg.DescribeQuorumResponse)
		resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{ErrorCode: int16(errcode.NotLeaderOrFollower)}}}}
		if got := errcode.Code(SealEnvelope(inner, resp).ErrorCode); got != want {
			t.Errorf("forward ID %v: the envelope has %v, want %v", id, got, want)
		}
	}
}

func TestHandlers(t *testing.T) {
	h := NewHandlers[string](Controller)
	h.Bind(63, "heartbeat")
	h.BindVersions(1, 12, 17, "fetch")
	if got, err := h.Lookup(63, 2); err != nil || got != "heartbeat" {
		t.Error(got, err)
	}
	for _, bad := range []struct {
		k Key
		v int16
	}{{63, 3}, {63, -1}, {1, 18}, {1, 11}, {62, 0}, {999, 0}} {
		if _, err := h.Lookup(bad.k, bad.v); errcode.CodeOf(err) != errcode.UnsupportedVersion {
			t.Errorf("%v: %v", bad, err)
		}
	}
	if missing := h.Unbound(); slices.Contains(missing, 63) || slices.Contains(missing, 18) || !slices.Contains(missing, 62) || slices.Contains(missing, 0) {
		t.Error(missing)
	}
	for name, bind := range map[string]func(){
		"twice":                func() { h.Bind(63, "") },
		"a broker API":         func() { h.Bind(0, "") },
		"unknown":              func() { h.Bind(999, "") },
		"unsupported versions": func() { h.BindVersions(62, 0, 99, "") },
		"a built-in API":       func() { h.Bind(KeySASLHandshake, "") },
		"a removed API":        func() { NewHandlers[string](Broker).Bind(4, "") },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("binding %s did not panic", name)
				}
			}()
			bind()
		}()
	}
}

func TestAPIVersions(t *testing.T) {
	h := NewHandlers[int](Controller)
	h.Bind(63, 0)
	h.BindVersions(1, 12, 17, 0)
	f := Features{
		Supported: []SupportedFeature{{"kraft.version", 0, 1}, {"metadata.version", 1, 30}},
		Finalized: []FinalizedFeature{{"metadata.version", 21}},
		Epoch:     77,
	}
	for v := int16(0); v <= 5; v++ {
		req := kmsg.NewPtrApiVersionsRequest()
		req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = v, "apache-kafka-java", "4.3.1"
		resp := h.APIVersions(req, f)
		var keys []string
		for _, k := range resp.ApiKeys {
			keys = append(keys, fmt.Sprintf("%d:%d-%d", k.ApiKey, k.MinVersion, k.MaxVersion))
		}
		if got := strings.Join(keys, " "); got != "1:12-17 17:0-1 18:0-5 36:0-2 63:0-2" || resp.ErrorCode != 0 {
			t.Error(got)
		}
		want := map[int16]int{3: 1, 4: 2, 5: 2}[v]
		if len(resp.SupportedFeatures) != want {
			t.Errorf("version %d: %+v", v, resp.SupportedFeatures)
		}
		if v >= 3 && (resp.FinalizedFeaturesEpoch != 77 || resp.FinalizedFeatures[0].MaxVersionLevel != 21 || resp.FinalizedFeatures[0].MinVersionLevel != 21) {
			t.Errorf("version %d: %+v", v, resp)
		}
		req.ClientSoftwareName = "bad name"
		if code := h.APIVersions(req, f).ErrorCode; (code == int16(errcode.InvalidRequest)) != (v >= 3) {
			t.Errorf("version %d with a bad software name: %d", v, code)
		}
	}
	b := NewHandlers[int](Broker)
	b.Bind(0, 0)
	if k := b.APIVersions(kmsg.NewPtrApiVersionsRequest(), f).ApiKeys[0]; k.MinVersion != 0 || k.MaxVersion != 13 {
		t.Errorf("Produce is advertised as %+v", k)
	}
	if fb := APIVersionsFallback(); fb.Version != 0 || fb.ErrorCode != int16(errcode.UnsupportedVersion) || len(fb.ApiKeys) != 1 ||
		fb.ApiKeys[0].MaxVersion != 5 {
		t.Errorf("%+v", fb)
	}
}

// TestAPIVersionsDetectsMisrouting checks that, from version 5, a client may specify both the expected cluster ID and node ID, or neither, and
// receives an error if it has reached a different node.
func TestAPIVersionsDetectsMisrouting(t *testing.T) {
	h := NewHandlers[int](Broker)
	for _, c := range []struct {
		version          int16
		cluster          string // "" means null
		node             int32
		want             errcode.Code
		wantOnController errcode.Code // controllers do not set Features.ClusterID
	}{
		{5, "", -1, errcode.None, errcode.None},
		{5, "here", 3, errcode.None, errcode.None},
		{5, "here", 4, errcode.RebootstrapRequired, errcode.None},
		{5, "there", 3, errcode.RebootstrapRequired, errcode.None},
		{5, "here", -1, errcode.InvalidRequest, errcode.InvalidRequest},
		{5, "", 3, errcode.InvalidRequest, errcode.InvalidRequest},
		{4, "there", 4, errcode.None, errcode.None},
	} {
		req := kmsg.NewPtrApiVersionsRequest()
		req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion, req.NodeID = c.version, "a", "1", c.node
		if c.cluster != "" {
			req.ClusterID = &c.cluster
		}
		resp := h.APIVersions(req, Features{ClusterID: "here", NodeID: 3})
		if errcode.Code(resp.ErrorCode) != c.want || (len(resp.ApiKeys) == 0) != (c.want != errcode.None) {
			t.Errorf("%+v: %+v", c, resp)
		}
		if code := h.APIVersions(req, Features{}).ErrorCode; errcode.Code(code) != c.wantOnController {
			t.Errorf("%+v: got error code %d from a controller", c, code)
		}
	}
}
