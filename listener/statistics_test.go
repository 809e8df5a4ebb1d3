package listener

import (
	"context"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

// onlyConnection returns the snapshot of a listener's only connection, once the listener is idle.
func onlyConnection(t *testing.T, l *Listener) Connection {
	t.Helper()
	synctest.Wait()
	var all []Connection
	for c := range l.OpenConnections() {
		all = append(all, *c)
	}
	if len(all) != 1 {
		t.Fatalf("got %d connections, want 1", len(all))
	}
	return all[0]
}

func TestLatencyExcludesLongPollsAndThrottling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startInBubble(t, func(*Config) {}, func(h *protocol.Handlers[Handler]) {
			h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
				time.Sleep(530 * time.Millisecond)
				r.Parked(500 * time.Millisecond)
				r.Waited(20 * time.Millisecond)
				r.Throttle(2 * time.Second)
				return echo(ctx, r)
			})
		})
		c := p.dial(t)
		for range 2 { // the second request arrives while the connection is muted
			c.send(heartbeat(1))
			c.receive(newHeartbeatResponse())
		}
		got := onlyConnection(t, p.listener)
		total := got.Stats.Total()
		if total.Requests != 2 || total.MeanLatency() != 30*time.Millisecond || total.MaxLatency() != 30*time.Millisecond ||
			total.Throttle() != 4*time.Second || total.BytesIn == 0 || total.BytesOut == 0 || got.ClientID != "raw" {
			t.Errorf("client %q: got %+v, want 2 requests with a latency of 30 ms and a throttle time of 2 s each", got.ClientID, total)
		}
	})
}

func TestSoftwareComesFromTheLatestValidAPIVersionsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startInBubble(t, func(*Config) {}, nil)
		c := p.dial(t)
		for _, step := range []struct {
			version    int16
			name, want string
		}{{0, "", ""}, {3, "first", "first"}, {3, "not valid!", "first"}, {0, "", "first"}, {3, "second", "second"}} {
			req := kmsg.NewPtrApiVersionsRequest()
			req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = step.version, step.name, "1.0"
			c.send(req)
			c.receive(req.ResponseKind())
			if got := onlyConnection(t, p.listener).Software; got != step.want {
				t.Errorf("after %+v: got software %q", step, got)
			}
		}
	})
}

// partlyFailedFetch returns a request whose response has two failed partitions and one that succeeded.
func partlyFailedFetch() *Served {
	failed := kmsg.FetchResponseTopicPartition{ErrorCode: int16(errcode.OffsetOutOfRange)}
	return &Served{Key: keyFetch, Version: 12, Response: &kmsg.FetchResponse{
		Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{failed, {}, failed}}},
	}}
}

func TestErrorsOfPartitionsAreCounted(t *testing.T) {
	var s statistics
	s.record(0, partlyFailedFetch())
	s.record(0, &Served{Key: 11, Version: 9, Response: &kmsg.JoinGroupResponse{ErrorCode: int16(errcode.MemberIDRequired)}})
	s.record(0, &Served{Key: protocol.KeyProduce, Version: 9}) // acks=0
	want := clients.Error{API: "Fetch", Name: "OFFSET_OUT_OF_RANGE", Count: 2}
	if got := s.counts.Breakdown(time.Time{}).Errors; len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, want only %+v", got, want)
	}
	if total := s.counts.Total(); total.Requests != 3 || total.Failed != 1 {
		t.Errorf("got %+v, want 3 requests of which 1 failed", total)
	}
}

func TestAcknowledgementErrorsOfShareFetchAreCounted(t *testing.T) {
	var s statistics
	response := &kmsg.ShareFetchResponse{Topics: []kmsg.ShareFetchResponseTopic{{
		Partitions: []kmsg.ShareFetchResponseTopicPartition{{}, {AcknowledgeErrorCode: int16(errcode.InvalidRecordState)}},
	}}}
	s.record(0, &Served{Key: protocol.Key(response.Key()), Version: 1, Response: response})
	want := clients.Error{API: "ShareFetch", Name: "INVALID_RECORD_STATE", Count: 1}
	if got := s.counts.Breakdown(time.Time{}).Errors; len(got) != 1 || got[0] != want || s.counts.Total().Failed != 1 {
		t.Errorf("got %+v in %+v, want only %+v", got, s.counts.Total(), want)
	}
}

// fillInt16s gives every array in a message two elements and every int16 field a value, so that it also covers the fields that kmsg adds later.
func fillInt16s(v reflect.Value, next func() int64) {
	switch v.Kind() {
	case reflect.Int16:
		v.SetInt(next())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fillInt16s(v.Index(0), next)
		fillInt16s(v.Index(1), next)
	case reflect.Struct:
		for _, field := range v.Fields() {
			if field.CanSet() {
				fillInt16s(field, next)
			}
		}
	}
}

func TestTypedCodeAndReflectionFindTheSameErrors(t *testing.T) {
	for _, response := range []kmsg.Response{new(kmsg.ProduceResponse), new(kmsg.FetchResponse)} {
		for first := range int64(6) { // The fields are numbered from -first, so each of them is NONE in one round.
			code := -first - 1
			fillInt16s(reflect.ValueOf(response).Elem(), func() int64 { code++; return code })
			var got, want []errcode.Code
			eachError(response, func(c errcode.Code) { got = append(got, c) })
			eachErrorByReflection(response, func(c errcode.Code) { want = append(want, c) })
			if !slices.Equal(got, want) || len(got) < 3 || slices.Contains(got, errcode.None) {
				t.Errorf("%T: the typed code found %d, and reflection found %d", response, got, want)
			}
		}
	}
}

func TestStatisticsAreSmallAndDoNotAllocate(t *testing.T) {
	var s statistics
	for _, served := range []*Served{partlyFailedFetch(), {Key: 11, Response: &kmsg.JoinGroupResponse{ErrorCode: int16(errcode.UnknownMemberID)}}} {
		if n := testing.AllocsPerRun(100, func() { s.record(time.Second, served) }); n != 0 {
			t.Errorf("recording a %s request allocates %v times", served.Key, n)
		}
	}
	if size := unsafe.Sizeof(s); size > 1536 {
		t.Errorf("the statistics of a connection take %d bytes, more than 1.5 KiB", size)
	}
}

func BenchmarkStatistics(b *testing.B) {
	var s statistics
	served := partlyFailedFetch()
	b.ReportAllocs()
	for b.Loop() {
		s.record(time.Second, served)
	}
}
