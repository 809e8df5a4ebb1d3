package zkbroker

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/zkbroker/control"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// testTimeout is how long a test waits for an expected event.
const testTimeout = time.Minute

// scripted is a fake broker that can delay, reject or disconnect. Tests with real brokers are in integration/migration/zookeeper.
type scripted struct {
	listener net.Listener
	seen     chan kmsg.Request // receives every request before the response is sent
	hold     chan struct{}     // if not nil, responses are held until it is closed
	wait     sync.WaitGroup

	mu        sync.Mutex
	responses []errcode.Code // error codes for the next requests, then 0; hangUp closes the connection
}

const hangUp errcode.Code = 9999

func listen(t *testing.T) *scripted {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &scripted{listener: l, seen: make(chan kmsg.Request, 100)}
	s.wait.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s.wait.Go(func() { s.serve(c) })
		}
	})
	t.Cleanup(func() { l.Close(); s.wait.Wait() })
	return s
}

func (s *scripted) script(codes ...errcode.Code) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses = codes
}

func (s *scripted) next() errcode.Code {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.responses) == 0 {
		return errcode.None
	}
	code := s.responses[0]
	s.responses = s.responses[1:]
	return code
}

// serve reads requests and responds to them. All three request types use flexible headers.
func (s *scripted) serve(c net.Conn) {
	defer c.Close()
	for {
		var size [4]byte
		if _, err := io.ReadFull(c, size[:]); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(c, frame); err != nil {
			return
		}
		header, err := protocol.FixedHeader(frame)
		if err != nil {
			return
		}
		r := kmsg.RequestForKey(int16(header.Key))
		r.SetVersion(header.Version)
		if header.Key != 5 { // kmsg decodes the first fields of StopReplica incorrectly
			body := frame[8:]
			body = body[2+int(binary.BigEndian.Uint16(body))+1:]
			if err := r.ReadFrom(body); err != nil {
				return
			}
		}
		s.seen <- r
		if s.hold != nil {
			<-s.hold
		}
		code := s.next()
		if code == hangUp {
			return
		}
		response := r.ResponseKind()
		switch a := response.(type) {
		case *kmsg.UpdateMetadataResponse:
			a.ErrorCode = int16(code)
		case *kmsg.LeaderAndISRResponse:
			a.ErrorCode = int16(code)
		case *kmsg.StopReplicaResponse:
			a.ErrorCode = int16(code)
		}
		if _, err := c.Write(protocol.AppendResponse(nil, header.CorrelationID, response)); err != nil {
			return
		}
	}
}

// expect waits for a request of type R.
func expect[R kmsg.Request](t *testing.T, s *scripted) R {
	t.Helper()
	select {
	case r := <-s.seen:
		want, ok := r.(R)
		if !ok {
			t.Fatalf("got unexpected request %T", r)
		}
		return want
	case <-time.After(testTimeout):
		var want R
		t.Fatalf("timed out waiting for %T", want)
		panic("not reached")
	}
}

// nodes builds an image incrementally.
type nodes struct {
	t  *testing.T
	im *image.Image
}

func (n *nodes) add(records ...record.Record) *image.Image {
	n.t.Helper()
	d := image.NewDelta(n.im)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			n.t.Fatal(err)
		}
	}
	n.im = d.Apply(image.Position{Offset: n.im.At().Offset + 1, Epoch: 7})
	return n.im
}

func (n *nodes) register(id kafka.BrokerID, epoch kafka.BrokerEpoch, zookeeper bool, at *scripted) *image.Image {
	n.t.Helper()
	return n.add(&record.RegisterBrokerRecord{
		BrokerID: id, BrokerEpoch: epoch, IncarnationID: kafka.UUID{15: byte(epoch)}, IsMigratingZkBroker: zookeeper,
		EndPoints: []record.Endpoint{{Name: "INTERNAL", Host: "127.0.0.1", Port: uint16(at.listener.Addr().(*net.TCPAddr).Port)}},
	})
}

var topicID = kafka.TopicID{15: 1}

func (n *nodes) topic(replicas ...kafka.BrokerID) *image.Image {
	n.t.Helper()
	return n.add(&record.TopicRecord{Name: "t", TopicID: topicID},
		&record.PartitionRecord{TopicID: topicID, Replicas: replicas, ISR: replicas, Leader: replicas[0]})
}

func (n *nodes) lead(id kafka.BrokerID) *image.Image {
	n.t.Helper()
	return n.add(&record.PartitionChangeRecord{TopicID: topicID, Leader: id, LeaderRecoveryState: -1})
}

func start(t *testing.T, deposed func(error), inherited ...kafka.BrokerEpoch) *Sender {
	t.Helper()
	s, err := New(Config{Dial: link.Plaintext, Header: control.Header{Controller: 3001, ControllerEpoch: 9, Listener: "INTERNAL"}, Deposed: deposed,
		Inherited: inherited})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// waitForAcks waits until every broker has acknowledged an image.
func waitForAcks(t *testing.T, s *Sender, brokers int, im *image.Image) []Status {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		all := s.Status()
		ok := len(all) == brokers
		for _, st := range all {
			ok = ok && st.AckedOffset == im.At().Offset && st.Err == nil
		}
		if ok {
			return all
		}
	}
	t.Fatalf("timed out waiting for brokers to acknowledge offset %d: %+v", im.At().Offset, s.Status())
	return nil
}

// TestBrokersReceiveFullThenIncrementalUpdates checks that a broker receives the full metadata first and only changes afterward. A broker that
// registers again receives the full metadata again, and a broker in KRaft mode receives nothing.
func TestBrokersReceiveFullThenIncrementalUpdates(t *testing.T) {
	one, two, kraft := listen(t), listen(t), listen(t)
	n := &nodes{t: t, im: image.Empty()}
	n.register(1, 10, true, one)
	n.register(2, 20, true, two)
	n.register(3, 30, false, kraft)
	s := start(t, nil)
	s.Publish(n.topic(1, 2))
	for id, b := range map[kafka.BrokerID]*scripted{1: one, 2: two} {
		metadata := expect[*kmsg.UpdateMetadataRequest](t, b)
		replicas := expect[*kmsg.LeaderAndISRRequest](t, b)
		if metadata.ControllerEpoch != 9 || metadata.BrokerEpoch != int64(id)*10 || replicas.Type != 2 ||
			replicas.TopicStates[0].PartitionStates[0].ControllerEpoch != 7 {
			t.Errorf("broker %d got %+v and %+v", id, metadata, replicas)
		}
	}
	waitForAcks(t, s, 2, n.im)
	s.Publish(n.lead(2))
	for _, b := range []*scripted{one, two} {
		if r := expect[*kmsg.LeaderAndISRRequest](t, b); r.Type != 1 || r.TopicStates[0].PartitionStates[0].Leader != 2 {
			t.Errorf("unexpected request after an election: %+v", r)
		}
		expect[*kmsg.UpdateMetadataRequest](t, b)
	}
	s.Publish(n.add(&record.NoOpRecord{}))
	for _, st := range waitForAcks(t, s, 2, n.im) {
		if st.Requests != 4 || st.Lag != 0 {
			t.Errorf("%+v", st)
		}
	}
	s.Publish(n.register(2, 21, true, two))
	if r := expect[*kmsg.UpdateMetadataRequest](t, two); r.BrokerEpoch != 21 || len(r.TopicStates) != 1 {
		t.Errorf("unexpected request after re-registration: %+v", r)
	}
	expect[*kmsg.LeaderAndISRRequest](t, two)
	waitForAcks(t, s, 2, n.im)
	s.Publish(n.register(2, 22, false, two)) // restarts in KRaft mode
	waitForAcks(t, s, 1, n.im)
	if len(two.seen)+len(kraft.seen) > 0 {
		t.Error("a broker in KRaft mode received a control request")
	}
}

// TestUpdatesAreCoalescedAndRetried checks that changes are combined while a broker is busy or unreachable, and that none is lost when a request
// fails.
func TestUpdatesAreCoalescedAndRetried(t *testing.T) {
	b := listen(t)
	b.hold = make(chan struct{})
	b.script(hangUp, errcode.None, errcode.StaleBrokerEpoch)
	n := &nodes{t: t, im: image.Empty()}
	n.register(1, 10, true, b)
	s := start(t, nil)
	s.Publish(n.topic(1, 2))
	expect[*kmsg.UpdateMetadataRequest](t, b) // held, then disconnected
	for range 100 {
		n.lead(2)
		s.Publish(n.lead(1))
	}
	close(b.hold)
	expect[*kmsg.UpdateMetadataRequest](t, b)
	expect[*kmsg.LeaderAndISRRequest](t, b) // rejected
	expect[*kmsg.UpdateMetadataRequest](t, b)
	last := expect[*kmsg.LeaderAndISRRequest](t, b)
	if p := last.TopicStates[0].PartitionStates[0]; p.LeaderEpoch != 200 || last.Type != 2 {
		t.Errorf("unexpected final partition state %+v", p)
	}
	if st := waitForAcks(t, s, 1, n.im)[0]; st.Requests != 4 {
		t.Errorf("%+v", st)
	}
	s.Publish(image.Empty()) // stale, so it is ignored
	waitForAcks(t, s, 1, n.im)
}

// TestNewerControllerStopsTheSender checks that no more requests are sent after a broker reports a newer controller.
func TestNewerControllerStopsTheSender(t *testing.T) {
	b := listen(t)
	b.script(errcode.StaleControllerEpoch)
	n := &nodes{t: t, im: image.Empty()}
	n.register(1, 10, true, b)
	n.topic(1)
	deposed := make(chan error, 2)
	s := start(t, func(err error) { deposed <- err })
	s.Publish(n.im)
	select {
	case err := <-deposed:
		if !errors.Is(err, ErrDeposed) {
			t.Error(err)
		}
	case <-time.After(testTimeout):
		t.Fatal("timed out waiting for the Deposed callback")
	}
	s.Publish(n.lead(1))
	if st := s.Status(); len(st) != 1 || !errors.Is(st[0].Err, ErrDeposed) || st[0].Lag != 3 {
		t.Errorf("%+v", st)
	}
	s.Close()
	if len(b.seen) != 1 {
		t.Errorf("got %d requests after the sender was deposed, want 0", len(b.seen)-1)
	}
}

// TestNoListener checks that a missing or unusable listener is reported in the status.
func TestNoListener(t *testing.T) {
	if _, err := New(Config{Dial: link.Plaintext, Header: control.Header{Controller: 1, ControllerEpoch: 1}}); err == nil {
		t.Error("got no error for an empty listener name")
	}
	n := &nodes{t: t, im: image.Empty()}
	n.add(&record.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: 1, IsMigratingZkBroker: true,
		EndPoints: []record.Endpoint{{Name: "SECURE", Host: "127.0.0.1", Port: 1, SecurityProtocol: 1}}})
	for _, name := range []string{"INTERNAL", "SECURE"} {
		s, err := New(Config{Dial: link.Plaintext, Header: control.Header{Controller: 1, ControllerEpoch: 1, Listener: name}})
		if err != nil {
			t.Fatal(err)
		}
		s.Publish(n.im)
		for deadline := time.Now().Add(testTimeout); ; time.Sleep(time.Millisecond) {
			if st := s.Status(); len(st) == 1 && st[0].Err != nil {
				break
			}
			if time.Now().After(deadline) {
				t.Errorf("%s: timed out waiting for an error: %+v", name, s.Status())
				break
			}
		}
		s.Close()
	}
}

// TestCheckAccess checks that a broker with a secured listener is probed and that a broker with an unsecured listener is not.
func TestCheckAccess(t *testing.T) {
	s := listen(t)
	at := s.listener.Addr().(*net.TCPAddr)
	c := Config{
		Header: control.Header{Controller: 3001, Listener: "INSIDE"},
		Dial: func(ctx context.Context, to kafka.Endpoint) (net.Conn, error) { // security/link performs the handshake
			if to.Host == "closed" {
				return nil, errors.New("authentication failed")
			}
			return new(net.Dialer).DialContext(ctx, "tcp", at.String())
		},
	}
	for _, test := range []struct {
		name, host, listener string
		security             kafka.SecurityProtocol
		response             errcode.Code
		want                 string // expected error substring, or "" for success
		probed               bool
	}{
		{"unsecured", "127.0.0.1", "INSIDE", kafka.Plaintext, 0, "", false},
		{"different listener", "127.0.0.1", "CLIENTS", kafka.Plaintext, 0, "broker 7 has no listener INSIDE", false},
		{"secured", "127.0.0.1", "INSIDE", kafka.SASLSSL, errcode.StaleControllerEpoch, "", true},
		{"authentication failure", "closed", "INSIDE", kafka.SASLSSL, 0, "authentication failed", false},
		{"not a super user", "127.0.0.1", "INSIDE", kafka.SSL, errcode.ClusterAuthorizationFailed, "super.users", true},
		{"other error", "127.0.0.1", "INSIDE", kafka.SSL, errcode.StaleBrokerEpoch, "broker 7 rejects control requests: ", true},
		{"disconnect", "127.0.0.1", "INSIDE", kafka.SSL, hangUp, "EOF", true},
	} {
		s.script(test.response)
		b := &image.Broker{ID: 7, Endpoints: []image.Endpoint{{Name: test.listener, Host: test.host, Port: uint16(at.Port), SecurityProtocol: int16(test.security)}}}
		err := CheckAccess(t.Context(), c, b)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", test.name, err, test.want)
		}
		if probed := len(s.seen) > 0; probed != test.probed {
			t.Errorf("%s: unexpected probed = %v", test.name, probed)
		} else if probed {
			<-s.seen
		}
	}
}

// TestInheritedBrokerIsDetachedOnce checks that a broker forgets the controller in ZooKeeper mode before it learns of this one, and that neither a retry nor a
// restart makes it forget this one.
func TestInheritedBrokerIsDetachedOnce(t *testing.T) {
	b := listen(t)
	b.script(hangUp, errcode.None, hangUp)
	n := &nodes{t: t, im: image.Empty()}
	n.register(1, 10, true, b)
	s := start(t, nil, 10)
	s.Publish(n.topic(1))
	expectMetadata := func(controller int32, topics int) {
		t.Helper()
		if r := expect[*kmsg.UpdateMetadataRequest](t, b); r.ControllerID != controller || len(r.TopicStates) != topics || len(r.LiveBrokers) != 1 {
			t.Fatalf("got %+v, want controller %d, %d topics and one broker", r, controller, topics)
		}
	}
	expectMetadata(-1, 1)
	expectMetadata(-1, 1)
	expectMetadata(3001, 0)
	expectMetadata(3001, 1)
	expect[*kmsg.LeaderAndISRRequest](t, b)
	waitForAcks(t, s, 1, n.im)
	s.Publish(n.register(1, 11, true, b))
	expectMetadata(3001, 1)
}

func TestPublishAndWaitReturnsAfterTheHandover(t *testing.T) {
	n := &nodes{t: t, im: image.Empty()}
	n.register(1, 10, true, listen(t))
	s := start(t, nil, 10)
	s.PublishAndWait(t.Context(), n.topic(1))
	if got := s.Status(); len(got) != 1 || got[0].Requests != 3 || got[0].Lag != 0 {
		t.Errorf("got the status %+v, want three acknowledged requests", got)
	}
}
