package auditfile

import (
	"net/netip"
	"testing"
	"time"

	"kvorum/listener"
	"kvorum/protocol"
)

// TestLines checks that each line has every field that its OCSF 1.2 class requires, with the names and numbers of the schema.
func TestLines(t *testing.T) {
	at := &occurrences{count: 3, first: time.UnixMilli(1_000), last: time.UnixMilli(1_500)}
	request := denied("CN=orders,O=shop")
	request.ClientID, request.Forwarder = "<cli>", netip.MustParseAddr("10.0.0.9")
	login := listener.AuditEvent{Kind: listener.AuditLogins, Outcome: "failed", Operation: "SCRAM-SHA-512", Requester: requester("alice"),
		Detail: "the password is wrong"}
	unknown := listener.AuditEvent{Kind: listener.AuditLogins, Outcome: "failed", Operation: "TLS"}
	token := listener.AuditEvent{Kind: listener.AuditChanges, Outcome: "ok", Operation: "CreateTopics", Requester: requester("alice")}
	token.Principal = protocol.Principal{Type: "User", Name: "alice", TokenAuthenticated: true}
	const head = `{"metadata":{"version":"1.2.0","product":{"name":"kvorum","vendor_name":"kvorum"}},`
	for _, c := range []struct {
		event listener.AuditEvent
		at    *occurrences
		want  string
	}{
		{request, at, `"category_uid":6,"class_uid":6003,"activity_id":2,"type_uid":600302,"severity_id":2,"status_id":2,"status_code":"denied",` +
			`"time":1000,"start_time":1000,"end_time":1500,"count":3,"actor":{"user":{"name":"CN=orders,O=shop","uid":"User:CN=orders,O=shop","type_id":1},` +
			`"app_name":"<cli>"},"api":{"operation":"Fetch","service":{"name":"kafka"},"response":{"error":"TOPIC_AUTHORIZATION_FAILED"}},` +
			`"src_endpoint":{"ip":"10.0.0.1","intermediate_ips":["10.0.0.9"]},"dst_endpoint":{"uid":"7","svc_name":"CLIENTS"}}`},
		{login, &occurrences{count: 1, first: at.first, last: at.first}, `"category_uid":3,"class_uid":3002,"activity_id":1,"type_uid":300201,"severity_id":2,` +
			`"status_id":2,"status_code":"failed","status_detail":"the password is wrong","time":1000,"count":1,` +
			`"user":{"name":"alice","uid":"User:alice","type_id":1},"auth_protocol":"SCRAM-SHA-512","auth_protocol_id":99,"logon_type_id":3,` +
			`"src_endpoint":{"ip":"10.0.0.1"},"dst_endpoint":{"uid":"7","svc_name":"CLIENTS"}}`},
		{unknown, &occurrences{count: 1, first: at.first, last: at.first}, `"category_uid":3,"class_uid":3002,"activity_id":1,"type_uid":300201,"severity_id":2,` +
			`"status_id":2,"status_code":"failed","time":1000,"count":1,"user":{"name":"unknown","type_id":0},"auth_protocol":"TLS","auth_protocol_id":99,` +
			`"logon_type_id":3,"src_endpoint":{},"dst_endpoint":{"uid":"7"}}`},
		{token, &occurrences{count: 1, first: at.first, last: at.first}, `"category_uid":6,"class_uid":6003,"activity_id":1,"type_uid":600301,"severity_id":1,` +
			`"status_id":1,"status_code":"ok","time":1000,"count":1,"actor":{"user":{"name":"alice","uid":"User:alice","type_id":1}},` +
			`"api":{"operation":"CreateTopics","service":{"name":"kafka"}},"src_endpoint":{"ip":"10.0.0.1"},` +
			`"dst_endpoint":{"uid":"7","svc_name":"CLIENTS"},"unmapped":{"delegation_token":true}}`},
	} {
		if got := string(newFormat(7).line(nil, &c.event, c.at)); got != head+c.want+"\n" {
			t.Errorf("got\n%s\nwant\n%s", got, head+c.want)
		}
	}
}
