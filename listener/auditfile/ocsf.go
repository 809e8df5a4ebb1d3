package auditfile

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
)

// event is one line of the trail, in the OCSF class Authentication (3002) or API Activity (6003).
type event struct {
	Metadata   metadata `json:"metadata"`
	Category   int      `json:"category_uid"`
	Class      int      `json:"class_uid"`
	Activity   int      `json:"activity_id"`
	Type       int      `json:"type_uid"`
	Severity   int      `json:"severity_id"`
	Status     int      `json:"status_id"`
	StatusCode string   `json:"status_code"`
	Detail     string   `json:"status_detail,omitempty"`
	Time       int64    `json:"time"`
	Start      int64    `json:"start_time,omitempty"` // set if the line aggregates several events
	End        int64    `json:"end_time,omitempty"`
	Count      int      `json:"count"`

	User       *user  `json:"user,omitempty"` // authentication events only
	Protocol   string `json:"auth_protocol,omitempty"`
	ProtocolID int    `json:"auth_protocol_id,omitempty"`
	LogonType  int    `json:"logon_type_id,omitempty"`

	Actor     *actor     `json:"actor,omitempty"`
	API       *api       `json:"api,omitempty"` // API events only
	Resources []resource `json:"resources,omitempty"`

	Source      endpoint  `json:"src_endpoint"`
	Destination endpoint  `json:"dst_endpoint"`
	Unmapped    *unmapped `json:"unmapped,omitempty"`
}

type metadata struct {
	Version string  `json:"version"` // OCSF version
	Product product `json:"product"`
}

type product struct {
	Name   string `json:"name"`
	Vendor string `json:"vendor_name"`
}

type user struct {
	Name string `json:"name"`
	UID  string `json:"uid,omitempty"` // the principal as written in ACLs
	Type int    `json:"type_id"`
}

type actor struct {
	User   *user  `json:"user,omitempty"`
	Client string `json:"app_name,omitempty"`
}

type api struct {
	Operation string    `json:"operation"`
	Service   service   `json:"service"`
	Response  *response `json:"response,omitempty"`
}

type service struct {
	Name string `json:"name"`
}

type response struct {
	Error string `json:"error"`
}

type resource struct {
	Type   string `json:"type"`
	Name   string `json:"name"`
	Detail string `json:"data,omitempty"`
}

type endpoint struct {
	IP       string   `json:"ip,omitempty"`
	Brokers  []string `json:"intermediate_ips,omitempty"` // brokers that forwarded the request
	Node     string   `json:"uid,omitempty"`
	Listener string   `json:"svc_name,omitempty"`
}

// unmapped holds the fields that OCSF does not define.
type unmapped struct {
	Resources int  `json:"resources,omitempty"` // total count, if not all resources are named
	Token     bool `json:"delegation_token,omitempty"`
}

// These constants are defined by OCSF.
const (
	version                        = "1.2.0"
	categoryIdentity, classLogin   = 3, 3002
	categoryApplication, classAPI  = 6, 6003
	create, read, change, remove   = 1, 2, 3, 4
	informational, low             = 1, 2
	success, failure               = 1, 2
	logon, network                 = 1, 3
	kerberos, oauth, otherProtocol = 2, 6, 99
	unknownUser, userType          = 0, 1
)

// format encodes the events of one node.
type format struct{ node string }

func newFormat(node kafka.NodeID) format { return format{strconv.Itoa(int(node))} }

// line appends the event to dst as JSON, followed by a newline.
func (f format) line(dst []byte, e *listener.AuditEvent, at *occurrences) []byte {
	out := event{
		Metadata: metadata{version, product{"kvorum", "kvorum"}}, Severity: informational, Status: success, StatusCode: e.Outcome,
		Time: at.first.UnixMilli(), Count: at.count,
		Source: endpoint{}, Destination: endpoint{Node: f.node, Listener: e.Listener},
	}
	if at.count > 1 {
		out.Start, out.End = at.first.UnixMilli(), at.last.UnixMilli()
	}
	if e.Outcome != "ok" {
		out.Status = failure
	}
	if e.Refused() {
		out.Severity = low
	}
	if e.Client.IsValid() {
		out.Source.IP = e.Client.String()
	}
	if e.Kind == listener.AuditLogins {
		out.login(e)
	} else {
		out.request(e)
	}
	out.Type = 100*out.Class + out.Activity
	text := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(&out); err != nil {
		panic("auditfile: " + err.Error()) // unreachable: the event has only strings and numbers
	}
	return text.Bytes()
}

func (out *event) login(e *listener.AuditEvent) {
	out.Category, out.Class, out.Activity, out.LogonType = categoryIdentity, classLogin, logon, network
	out.User, out.Protocol, out.ProtocolID, out.Detail = userOf(e.Principal), e.Operation, otherProtocol, e.Detail
	switch e.Operation {
	case "OAUTHBEARER":
		out.ProtocolID = oauth
	case "GSSAPI":
		out.ProtocolID = kerberos
	}
	if e.ClientID != "" {
		out.Actor = &actor{Client: e.ClientID}
	}
	if e.Principal.TokenAuthenticated {
		out.Unmapped = &unmapped{Token: true}
	}
}

func (out *event) request(e *listener.AuditEvent) {
	out.Category, out.Class, out.Activity = categoryApplication, classAPI, activity(e.Operation)
	out.Actor = &actor{User: userOf(e.Principal), Client: e.ClientID}
	out.API = &api{Operation: e.Operation, Service: service{"kafka"}}
	if e.Detail != "" {
		out.API.Response = &response{e.Detail}
	}
	if e.Forwarder.IsValid() {
		out.Source.Brokers = []string{e.Forwarder.String()}
	}
	for _, r := range e.Resources.Named() {
		out.Resources = append(out.Resources, resource(r))
	}
	more := unmapped{Token: e.Principal.TokenAuthenticated}
	if e.Resources.Count > len(out.Resources) {
		more.Resources = e.Resources.Count
	}
	if more != (unmapped{}) {
		out.Unmapped = &more
	}
}

func userOf(p protocol.Principal) *user {
	if p.Name == "" {
		return &user{Name: "unknown", Type: unknownUser}
	}
	return &user{Name: p.Name, UID: p.String(), Type: userType}
}

// activity derives the OCSF activity ID from the name of an API.
func activity(api string) int {
	for _, verb := range []struct {
		word string
		does int
	}{
		{"Create", create}, {"Delete", remove}, {"Remove", remove}, {"Expire", remove}, {"Unregister", remove},
		{"Describe", read}, {"List", read}, {"Fetch", read}, {"Find", read}, {"Get", read}, {"Metadata", read}, {"OffsetForLeaderEpoch", read},
	} {
		if strings.Contains(api, verb.word) {
			return verb.does
		}
	}
	return change
}
