//go:build processes

package node_test

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/testkit/testtier"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// allowance returns what a node may consume for a request of the given size. The constant terms cover the work that does not depend on the size.
func allowance(user walkUser, frame []byte) usage {
	size := int64(len(frame))
	if user != privileged {
		return usage{Allocated: 1<<20 + 256*size, CPU: 50*time.Millisecond + time.Duration(size)*2*time.Microsecond, Logged: 256 << 10}
	}
	checked, _ := protocol.Check(frame[4:])
	size += int64(checked.RepeatedNames) / 64
	if key := kmsg.Key(checked.Key); key == kmsg.DescribeConfigs || key == kmsg.DescribeShareGroupOffsets {
		size *= 4 // Any group name gets the documented default configs, or causes a request to a share coordinator.
	}
	return usage{Allocated: 2<<20 + 1024*size, CPU: 100*time.Millisecond + time.Duration(size)*10*time.Microsecond, Logged: 64<<10 + 16*size}
}

// TestLargestFields walks the API table. It sends each field of each version at the largest size that the frame limit allows, to each listener and as
// each kind of user.
func TestLargestFields(t *testing.T) {
	if limits := os.Getenv(walkedNodeVariable); limits != "" {
		serveWalkedNode(t, limits)
	}
	walkAPIs(t, 16<<10, func(f *walkFixture) {
		for version := f.api.Max; version >= f.api.Min; version-- {
			f.checkVersion(version)
		}
	})
}

// TestLargestFieldsInLargeFrames uses frames in which quadratic work stands out.
func TestLargestFieldsInLargeFrames(t *testing.T) {
	testtier.Soak(t)
	walkAPIs(t, 256<<10, func(f *walkFixture) { f.checkVersion(f.api.Max) })
}

// TestLargestFieldsInDefaultFrames finds the request of each API that allocates the most for its share of the limits. A user without ACLs then sends
// it at full size on several connections, to a node with the default limits. The node must fit in 2 GiB.
func TestLargestFieldsInDefaultFrames(t *testing.T) {
	testtier.Soak(t)
	walkAPIs(t, protocol.DefaultMaxFrame, func(f *walkFixture) {
		var worst walkCase
		var most float64
		f.frame = 128 << 10
		for _, c := range f.cases(f.api.Max) {
			if frame := c.largest(f, c.valid); len(frame) > f.frame/2 {
				if projected := float64(f.measure(c.listener, unprivileged, frame).Allocated) / fillRatio(frame, protocol.DefaultMaxFrame); projected > most {
					worst, most = c, projected
				}
			}
		}
		if most == 0 {
			return // No field of this API can fill a frame.
		}
		f.frame, f.sending = protocol.DefaultMaxFrame, worst.name
		frame, before := worst.largest(f, worst.valid), f.usage()
		var clients sync.WaitGroup
		defer clients.Wait()
		for range 3 {
			c := f.connect(worst.listener, unprivileged)
			clients.Go(func() { f.deliver(c, frame, func() {}) })
		}
		f.must(f.request(kmsg.Produce, 9))
		clients.Wait()
		f.t.Logf("%s: 3 requests of %d MiB, peak RSS %d MiB, CPU time %v", worst.name, len(frame)>>20, f.peakRSS()>>20, f.usage().CPU-before.CPU)
	})
}

func TestCombinedNodeForwardsALargeRequestToItself(t *testing.T) {
	testtier.WithoutRace(t, "it does not fit in the memory cap")
	testtier.Default(t)
	n := startWalkedNode(t, protocol.DefaultMaxFrame, 2<<30)
	req := &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 30_000}
	req.UnknownTags.Set(1000, make([]byte, 70<<20)) // Two such frames exceed the budget.
	if got := firstErrorIn(n.call(n.connect(protocol.Broker, privileged), req)); got != errcode.None {
		t.Errorf("got %s, want no error", got)
	}
}

func TestLargeDocumentsAreAuthorizedBeforeDecoding(t *testing.T) {
	testtier.WithoutRace(t, "it does not fit in the memory cap")
	testtier.Default(t)
	n := startWalkedNode(t, 1<<20, 2<<30)
	api, _ := protocol.Lookup(protocol.KeySetAsideRecords)
	for _, c := range []struct {
		user   walkUser
		excess int
		want   errcode.Code
	}{{unprivileged, 0, errcode.InvalidRequest}, {unprivileged, 1, errcode.ClusterAuthorizationFailed}, {privileged, 1, errcode.InvalidRequest}} {
		req := protocol.NewDocumentRequest(api.Key, "", make([]byte, api.OnBroker.OpenDocumentBytes+c.excess))
		if got := firstErrorIn(n.call(n.connect(protocol.Broker, c.user), req)); got != c.want {
			t.Errorf("%s with %d bytes: got %s, want %s", c.user, len(req.Document), got, c.want)
		}
	}
}

// walkAPIs runs check for each API on a new node, which crashes if it exceeds its memory cap.
func walkAPIs(t *testing.T, frame int, check func(*walkFixture)) {
	testtier.WithoutRace(t, "it changes allocations and CPU time")
	testtier.Default(t)
	percent := debug.SetGCPercent(400) // Generating the requests creates only garbage.
	t.Cleanup(func() { debug.SetGCPercent(percent) })
	slots := make(chan struct{}, 3)
	for _, first := range []protocol.Key{0, protocol.FirstOwnKey} {
		for api, ok := protocol.Lookup(first); ok; api, ok = protocol.Lookup(api.Key + 1) {
			if api.Listeners == 0 {
				continue
			}
			t.Run(api.Name, func(t *testing.T) {
				t.Parallel()
				slots <- struct{}{}
				defer func() { <-slots }()
				limit := frame
				if strings.Contains(api.Name, "Share") && frame < protocol.DefaultMaxFrame {
					limit += 128 << 10 // The broker's own requests to the share coordinator can be larger than the client's request.
				}
				f := newWalkFixture(startWalkedNode(t, limit, 2<<30), api, frame)
				check(f)
				f.createTopic()
				f.must(f.request(kmsg.Produce, 9))
			})
		}
	}
}

// walkCase is an enlargement of a sample for one listener.
type walkCase struct {
	enlargement
	name     string
	listener protocol.ListenerSet
	valid    func() *sample
}

func (f *walkFixture) listeners() []protocol.ListenerSet {
	return slices.DeleteFunc([]protocol.ListenerSet{protocol.Broker, protocol.Controller}, func(kind protocol.ListenerSet) bool {
		return f.api.Listeners&kind == 0 && (kind == protocol.Controller || f.api.Listeners&protocol.InterBroker == 0)
	})
}

func (f *walkFixture) cases(version int16) (all []walkCase) {
	names := map[protocol.ListenerSet]string{protocol.Broker: "broker", protocol.Controller: "controller"}
	for _, kind := range f.listeners() {
		for i, s := range f.samples(kind, version) {
			found := append(enlargements(reflect.TypeOf(s.Body), "Body"), enlargements(reflect.TypeFor[string](), "ClientID")...)
			if s.Document != nil {
				found = enlargements(reflect.TypeOf(s.Document), "Document")
			} else if version == f.api.Max && f.api.Key < protocol.FirstOwnKey && s.Body.IsFlexible() {
				found = append(found, ownTags()...)
			}
			for _, e := range found {
				if version < f.api.Max && !slices.Contains([]string{`"a"`, "records", "repeated", "distinct"}, e.kind) {
					continue // Every version enlarges every field, but only the latest version does so in every way.
				}
				name := fmt.Sprintf("%s v%d, %s, sample %d, %s (%s)", f.api.Name, version, names[kind], i, strings.Join(e.path, "."), e.kind)
				all = append(all, walkCase{e, name, kind, func() *sample { return f.samples(kind, version)[i] }})
			}
		}
	}
	return all
}

func (f *walkFixture) checkVersion(version int16) {
	if version == f.api.Max {
		f.checkSample()
	}
	for _, c := range f.cases(version) {
		frame := c.largest(f, c.valid)
		if frame == nil {
			continue
		}
		for _, user := range []walkUser{anonymous, unprivileged, privileged} {
			f.sending = fmt.Sprint(c.name, ", ", user)
			limit, used := allowance(user, frame), f.measure(c.listener, user, frame)
			// Background work and a busy machine only add to a measurement, so the smallest of several counts.
			for attempt := 1; used.Allocated > limit.Allocated || used.CPU > limit.CPU || used.Logged > limit.Logged; attempt++ {
				if attempt == 4 {
					f.t.Errorf("%s: %d bytes took %+v, want at most %+v", f.sending, len(frame), used, limit)
					break
				}
				f.renew()
				frame = c.largest(f, c.valid)
				again := f.measure(c.listener, user, frame)
				used = usage{Allocated: min(used.Allocated, again.Allocated), Logged: min(used.Logged, again.Logged), CPU: min(used.CPU, again.CPU)}
			}
		}
		f.renew()
	}
}

// openAPIs need no ACL, or omit what the client may not describe.
var openAPIs = []string{
	"ApiVersions", "SaslHandshake", "SaslAuthenticate", "DescribeCluster", "ListGroups", "ListTransactions", "GetTelemetrySubscriptions", "PushTelemetry",
	"DescribeDelegationToken", "RenewDelegationToken", "ExpireDelegationToken", "DescribeRemoteStorage", "SetAsideRecords",
}

// rejectedSamples lists the APIs whose samples are authorized but fail, because they need state that the node lacks, such as a second replica.
var rejectedSamples = []string{
	"SaslHandshake", "SaslAuthenticate", "RenewDelegationToken", "ExpireDelegationToken", "ElectLeaders", "AlterPartition", "AlterReplicaLogDirs",
	"AssignReplicasToDirs", "FetchSnapshot", "AddRaftVoter", "RemoveRaftVoter", "UpdateRaftVoter", "UnregisterBroker", "UnregisterController",
	"StreamsGroupTopologyDescriptionUpdate", "DescribeMigration", "AlterMigration", "SyncMirror", "CompareReplica", "SkipCorruptRecords",
}

// checkSample checks that the unmodified request is denied without ACLs, and that it reaches the work of its handler otherwise.
func (f *walkFixture) checkSample() {
	kind := f.listeners()[0]
	if f.concerns("QuorumEpoch") || f.api.Name == "Vote" {
		return // Controllers replicate over their own protocol, and close the connection.
	}
	req := f.samples(kind, f.api.Max)[0].Body
	denied := firstErrorIn(f.call(f.connect(kind, unprivileged), req))
	allowed := firstErrorIn(f.call(f.connect(kind, privileged), req))
	if !strings.HasSuffix(denied.String(), "_AUTHORIZATION_FAILED") && !slices.Contains(openAPIs, f.api.Name) {
		f.t.Errorf("a user without ACLs got %s, want an authorization error", denied)
	}
	if allowed != errcode.None && !slices.Contains(rejectedSamples, f.api.Name) {
		f.t.Errorf("the sample failed with %s; give its fields valid values in walkFixture", allowed)
	}
	f.renew()
}

type walkSession struct {
	listener protocol.ListenerSet
	user     walkUser
}

// measure returns what the node consumes for a frame. Another client must be served before the sender reads its response.
func (f *walkFixture) measure(kind protocol.ListenerSet, user walkUser, frame []byte) usage {
	session := walkSession{kind, user}
	if f.sessions[session] == nil {
		f.sessions[session] = f.connect(kind, user)
	}
	c := f.sessions[session]
	if user == anonymous && f.api.Key == protocol.KeySASLAuthenticate {
		f.call(c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	}
	before := f.usage()
	open := f.deliver(c, frame, func() { f.call(f.bystander, &kmsg.DescribeClusterRequest{}) })
	after := f.usage()
	if !open && user != anonymous && f.mustRespond(kind, frame) {
		f.t.Errorf("%s: the node closed the connection", f.sending)
	}
	if !open || user == anonymous || f.concerns("Sasl") {
		c.Close()
		delete(f.sessions, session)
	}
	return usage{Allocated: after.Allocated - before.Allocated, Logged: after.Logged - before.Logged, CPU: after.CPU - before.CPU}
}

// mustRespond reports whether a frame is well-formed and within the memory budget, and its API is served on the listener.
func (f *walkFixture) mustRespond(kind protocol.ListenerSet, frame []byte) bool {
	if checked, err := protocol.Check(frame[4:]); err != nil || checked.Cost > largestCost || f.concerns("Sasl") {
		return false
	}
	c := f.connect(kind, unprivileged)
	defer c.Close()
	return f.deliver(c, f.samples(kind, f.api.Max)[0].frame(), func() {})
}

// deliver sends a frame, discards the response and reports whether the connection is still open. A second request follows, because the node audits a
// request after it has responded.
func (f *walkFixture) deliver(c net.Conn, frame []byte, concurrently func()) (open bool) {
	err := c.SetDeadline(time.Now().Add(testTimeout + time.Duration(f.frame>>20)*2*time.Second)) // The largest requests take seconds, and run one at a time.
	if err == nil {
		_, err = (&net.Buffers{frame, protocol.AppendRequest(nil, 0, nil, &kmsg.ApiVersionsRequest{})}).WriteTo(c)
	}
	concurrently()
	for range 2 {
		var size uint32
		if err = cmp.Or(err, binary.Read(c, binary.BigEndian, &size)); err == nil {
			_, err = io.CopyN(io.Discard, c, int64(size))
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		f.t.Errorf("%s: no response", f.sending)
	}
	return err == nil
}
