package listener

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/loglimit"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

func servedAPIs(yield func(*protocol.API) bool) {
	for key := range protocol.FirstOwnKey + 1000 {
		if api, ok := protocol.Lookup(key); ok && api.Listeners != 0 && !yield(api) {
			return
		}
	}
}

// populate gives every list in v one element and every string a value. Config values and byte strings are "hidden".
func populate(v reflect.Value, field string) {
	switch {
	case !v.CanSet():
	case v.Kind() == reflect.String:
		v.SetString(choose(field == "Value", "hidden", "name"))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem(), field)
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes([]byte("hidden"))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		populate(v.Index(0), field)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			populate(v.Field(i), v.Type().Field(i).Name)
		}
	}
}

func TestEveryAPIHasAnAuditRule(t *testing.T) {
	changing := regexp.MustCompile(`Create|Delete|Alter|Unregister|Restore`)
	for api := range servedAPIs {
		betweenNodes := api.Rule(api.Listeners).Operation == kmsg.ACLOperationClusterAction
		if api.Audit == 0 {
			t.Errorf("%s has no audit rule in the API table", api.Name)
		} else if changing.MatchString(api.Name) && !betweenNodes && api.Audit != protocol.AuditChange {
			t.Errorf("%s is not audited as a change", api.Name)
		}
	}
}

func TestEveryChangeNamesItsResourcesAndNoSecrets(t *testing.T) {
	named := regexp.MustCompile(`resources="?[\w-]+:\w`)
	for api := range servedAPIs {
		if api.Audit != protocol.AuditChange {
			continue
		}
		req := protocol.NewRequest(api.Key)
		resp := req.ResponseKind()
		populate(reflect.ValueOf(req).Elem(), "")
		populate(reflect.ValueOf(resp).Elem(), "")
		switch api.Key { // These documents are the change, and hold no secrets.
		case protocol.KeyAlterBalancer, protocol.KeyAlterGuardrails, protocol.KeyStartScrub, protocol.KeySkipCorruptRecords, protocol.KeyAlterLosses:
			req.(*protocol.DocumentRequest).Document = []byte("{}")
		}
		out, record := audited(false)
		for range 2 * loglimit.Burst {
			record(req, resp)
		}
		secretID := reflect.ValueOf(req).Elem().FieldByName("HMAC").IsValid()
		if got := out.String(); named.MatchString(got) == secretID || strings.Contains(got, "hidden") || strings.Count(got, "\n") != 2*loglimit.Burst {
			t.Errorf("%s: got %d lines, starting with %.300q", api.Name, strings.Count(got, "\n"), got)
		}
	}
}

func TestAuditDescribesTheChange(t *testing.T) {
	acl := kmsg.CreateACLsRequestCreation{Principal: "User:eve", Host: "*", ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "orders",
		ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed, Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeDeny}
	restore, err := json.Marshal(protocol.RestoredTopic{TopicID: [16]byte{15: 2}, Replace: [16]byte{15: 3}})
	if err != nil {
		t.Fatal(err)
	}
	configs := []kmsg.AlterConfigsRequestResourceConfig{{Name: strings.Repeat("x", maxAuditText)}, {Name: "second"}, {Name: "third"}}
	for want, req := range map[string]kmsg.Request{
		"topic:a (restore ID AAAAAAAAAAAAAAAAAAAAAg; delete ID AAAAAAAAAAAAAAAAAAAAAw)": protocol.NewDocumentRequest(protocol.KeyRestoreTopic, "a", restore),

		":1 (second; third)": &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceName: "1", Configs: configs}}},

		"acl:User:eve on TOPIC orders (DENY READ; PREFIXED; host *)": &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl}},
		"topic:* (unclean)": &kmsg.ElectLeadersRequest{ElectionType: 1},
		"group:g,topic:a":   &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "a"}}},
	} {
		out, record := audited(false)
		if record(req, req.ResponseKind()); !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want it to contain %q", out, want)
		}
	}
}

// TestFloodCannotHideAChange checks that rejected changes are rate limited, but that a request is fully logged if any part of it succeeded.
func TestFloodCannotHideAChange(t *testing.T) {
	for _, rejection := range []errcode.Code{errcode.TopicAuthorizationFailed, errcode.UnknownTopicOrPartition} {
		out, record := audited(true)
		large := new(kmsg.DeleteTopicsRequest)
		for i := range 1005 {
			record(&kmsg.DeleteTopicsRequest{TopicNames: []string{"a"}}, deleted(rejection))
			large.TopicNames = append(large.TopicNames, fmt.Sprint("t", i))
		}
		if n := strings.Count(out.String(), "\n"); n > 2*loglimit.Burst {
			t.Errorf("%s: got %d lines, want them rate limited", rejection, n)
		}
		if record(large, deleted(rejection, errcode.None)); strings.Count(out.String(), "topic:t") != len(large.TopicNames) {
			t.Errorf("%s: got %d names, want all %d", rejection, strings.Count(out.String(), "topic:t"), len(large.TopicNames))
		}
	}
}

func TestExportIsAuditedOncePerInterval(t *testing.T) {
	for _, req := range []kmsg.Request{
		protocol.NewRequest(protocol.KeyReadMetadataLog), protocol.MetadataLogQuery{}.Request(), protocol.MetadataLogQuery{Snapshot: true}.Request(),
	} {
		out, record := audited(false)
		record(req, req.ResponseKind())
		record(req, req.ResponseKind())
		if strings.Count(out.String(), "resources=topic:__cluster_metadata\n") != 1 {
			t.Errorf("%T: got %q, want one line", req, out)
		}
	}
}

func TestDeniedTopicDoesNotHideOtherReads(t *testing.T) {
	to := &trail{wants: []AuditKind{AuditReads}}
	req := kmsg.NewPtrShareFetchRequest()
	NewAudit(slog.New(slog.DiscardHandler), true).WithTrail(to, nil).Record(Requester{Principal: protocol.Anonymous},
		&protocol.Request{Header: protocol.Header{Key: protocol.Key(req.Key())}, Body: req},
		&kmsg.ShareFetchResponse{Topics: []kmsg.ShareFetchResponseTopic{
			{TopicID: [16]byte{15: 2}, Partitions: make([]kmsg.ShareFetchResponseTopicPartition, 2)},
			{TopicID: [16]byte{15: 3}, Partitions: []kmsg.ShareFetchResponseTopicPartition{{ErrorCode: int16(errcode.TopicAuthorizationFailed)}}},
		}})
	for _, want := range []string{
		"denied ShareFetch User:ANONYMOUS topic:AAAAAAAAAAAAAAAAAAAAAw TOPIC_AUTHORIZATION_FAILED", "ok ShareFetch User:ANONYMOUS topic:AAAAAAAAAAAAAAAAAAAAAg ",
	} {
		if e := to.next(t); e.text() != want {
			t.Errorf("got %q, want %q", e.text(), want)
		}
	}
}

func TestReplicaStateExemptsAFetchOnlyFromVersion15(t *testing.T) {
	for version, want := range map[int16]protocol.AuditRule{12: protocol.AuditRead, 14: protocol.AuditRead, 15: protocol.AuditDenials} {
		sent, received := kmsg.NewPtrFetchRequest(), &kmsg.FetchRequest{Version: version}
		sent.Version, sent.ReplicaState.ID = version, 1
		if err := received.ReadFrom(sent.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		if got := auditSubjectOf(&protocol.Request{Header: protocol.Header{Key: protocol.Key(sent.Key())}, Body: received}).rule; got != want {
			t.Errorf("version %d: got rule %d, want %d", version, got, want)
		}
	}
}

func TestBalancerDryRunIsNotAudited(t *testing.T) {
	for subject, want := range map[string]bool{"": false, "3": true} {
		out, record := audited(false)
		req := protocol.NewDocumentRequest(protocol.KeyAlterBalancer, subject, []byte("{}"))
		if record(req, req.ResponseKind()); (out.String() != "") != want {
			t.Errorf("subject %q: got %q", subject, out.String())
		}
	}
}
