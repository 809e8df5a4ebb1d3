//go:build processes

package responses

import (
	"errors"
	"fmt"
	"math"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// timeout limits the wait for one response or for one condition.
const timeout = 20 * time.Second

// recorder is a client of one node that writes the responses to a transcript.
type recorder struct {
	*testing.T
	address    string
	controller string // address of the controller listener
	login      string // address of the SASL listener, if any; used instead of address when user is set
	user       string // SASL user, or unauthenticated, or "" for the plaintext listener
	conn       net.Conn
	transcript strings.Builder
	dirs       []string // log.dirs
	hide       []string // pairs of a text and its placeholder
	seen       map[string]bool
	// topicIDs maps topic names to topic IDs.
	topicIDs map[string][16]byte
}

// unauthenticated is a pseudo-user that connects to the SASL listener but does not authenticate.
const unauthenticated = "(unauthenticated)"

// connect connects to the node, and authenticates if a user is set.
func (a *recorder) connect() {
	a.Helper()
	address := a.address
	if a.user != "" {
		address = a.login
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		a.Fatal(err)
	}
	a.conn = conn
	if a.user == "" || a.user == unauthenticated {
		return
	}
	a.request(1, func() kmsg.Request { return &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"} })
	authenticate := &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + a.user + "\x00secret")}
	if r := a.request(1, func() kmsg.Request { return authenticate }).(*kmsg.SASLAuthenticateResponse); r.ErrorCode != 0 {
		a.Fatalf("%s failed to authenticate: %+v", a.user, r)
	}
}

// as closes the connection and switches to the given user. An empty user selects the plaintext listener.
func (a *recorder) as(user string) {
	if a.conn != nil {
		a.conn.Close()
	}
	a.conn, a.user = nil, user
}

// send sends one request. An error such as io.EOF means that the node closed the connection instead of responding.
func (a *recorder) send(version int16, req kmsg.Request) (kmsg.Response, error) {
	a.Helper()
	if a.conn == nil {
		a.connect()
	}
	if err := a.conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		a.Fatal(err)
	}
	req.SetVersion(version)
	client := "answers"
	if _, err := a.conn.Write(protocol.AppendRequest(nil, 1, &client, req)); err != nil {
		return nil, a.closed(err)
	}
	if p, ok := req.(*kmsg.ProduceRequest); ok && p.Acks == 0 {
		return nil, a.closed(errNoResponse)
	}
	frame, err := protocol.ReadFrame(a.conn, math.MaxInt32, nil)
	if err != nil {
		return nil, a.closed(err)
	}
	resp := req.ResponseKind()
	if _, err := protocol.ReadResponse(frame, resp); err != nil {
		a.Fatalf("decode %s v%d response: %v", kmsg.NameForKey(req.Key()), version, err)
	}
	return resp, nil
}

// genericDenial matches authorization error messages that add nothing to the error code. Apache Kafka prints the whole request in its message.
var genericDenial = regexp.MustCompile(`"(?:Request Request\(.*|Cluster authorization failed\.)"`)

var metadataLog = regexp.MustCompile(`(LeaderEpoch|HighWatermark): \d+`)

// errNoResponse is the result of a produce request with acks=0.
var errNoResponse = errors.New("no response")

// closed drops the connection and returns err.
func (a *recorder) closed(err error) error {
	a.conn.Close()
	a.conn = nil
	return err
}

// step sends the request at each version and records the responses. It returns the last response.
func (a *recorder) step(name string, versions []int16, build func() kmsg.Request) kmsg.Response {
	a.Helper()
	var last kmsg.Response
	for _, v := range versions {
		title := fmt.Sprintf("%s, v%d", name, v)
		if a.seen[title] {
			a.Fatalf("duplicate step name %q", title)
		}
		a.seen[title] = true
		req := build()
		resp, err := a.send(v, req)
		fmt.Fprintf(&a.transcript, "# %s\n", title)
		if err != nil {
			fmt.Fprintf(&a.transcript, "connection closed\n")
			continue
		}
		a.transcript.WriteString(dump(resp, a.hidden))
		last = resp
	}
	return last
}

// hideListener adds placeholders for a listener's host and port. It never matches the port alone, because its digits can occur in any other number.
func (a *recorder) hideListener(address string) {
	a.Helper()
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		a.Fatal(err)
	}
	a.hide = append(a.hide, fmt.Sprintf("Host: %q", host), "Host: <host>", "Port: "+port+"\n", "Port: <port>\n", address, host+":<port>")
}

func TestPortIsHiddenOnlyInAddresses(t *testing.T) {
	a := &recorder{T: t}
	a.hideListener("127.0.0.1:23372")
	got := a.hidden("Port: 23372\nPLAINTEXT://127.0.0.1:23372 9223372036854775807 23372")
	if want := "Port: <port>\nPLAINTEXT://127.0.0.1:<port> 9223372036854775807 23372"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// hidden replaces the values that are expected to differ between nodes with placeholders.
func (a *recorder) hidden(text string) string {
	text = genericDenial.ReplaceAllString(strings.NewReplacer(a.hide...).Replace(text), "null")
	if strings.Contains(text, "__cluster_metadata") { // epochs and offsets of the metadata log vary by cluster
		text = metadataLog.ReplaceAllString(text, "$1: <n>")
	}
	return text
}

// until repeats a request until done accepts the response. It records nothing.
func (a *recorder) until(what string, version int16, build func() kmsg.Request, done func(kmsg.Response) bool) {
	a.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(20 * time.Millisecond) {
		resp, err := a.send(version, build())
		if err == nil && done(resp) {
			return
		}
		if time.Now().After(deadline) {
			a.Fatalf("timed out waiting for %s: %+v, %v", what, resp, err)
		}
	}
}

// request sends a request and returns the response without recording it.
func (a *recorder) request(version int16, build func() kmsg.Request) kmsg.Response {
	a.Helper()
	resp, err := a.send(version, build())
	if err != nil {
		a.Fatal(err)
	}
	return resp
}

// note records the given lines. It is for responses of which only a part is the same in both implementations.
func (a *recorder) note(name string, lines []string) {
	for i := range lines {
		lines[i] = a.hidden(lines[i])
	}
	fmt.Fprintf(&a.transcript, "# %s\n  %s\n", name, strings.Join(lines, "\n  "))
}
