package listener

import (
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener/connstats"
	"kvorum/protocol"
	"kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

// statistics is what a connection records for DescribeClients. The requests of a connection complete one at a time, so only a concurrent
// DescribeClients request contends for mu, for as long as it takes to copy the fields.
type statistics struct {
	mu                        sync.Mutex
	software, softwareVersion string
	counts                    connstats.Stats
}

// Connection is a snapshot of an open connection.
type Connection struct {
	Peer
	// Software and SoftwareVersion are the values that Request.Software returns.
	Software, SoftwareVersion string
	Opened                    time.Time
	Stats                     connstats.Stats
}

// OpenConnections yields the open connections in no particular order. The snapshot is valid only until the next one is yielded.
func (l *Listener) OpenConnections() iter.Seq[*Connection] {
	return func(yield func(*Connection) bool) {
		l.mu.Lock()
		conns := slices.AppendSeq(make([]*conn, 0, len(l.conns)), maps.Keys(l.conns))
		l.mu.Unlock()
		var snapshot Connection
		for _, c := range conns {
			if c.reason.Load() != 0 {
				continue
			}
			snapshot.Peer, snapshot.Opened = c.peer(), c.opened
			c.stats.mu.Lock()
			snapshot.Software, snapshot.SoftwareVersion, snapshot.Stats = c.stats.software, c.stats.softwareVersion, c.stats.counts
			c.stats.mu.Unlock()
			if !yield(&snapshot) {
				return
			}
		}
	}
}

// Software returns the name and version of the client library, from the connection's latest valid ApiVersions request (KIP-511), as clients.Text
// reports them. They are empty if the client has not sent them.
func (r *Request) Software() (name, version string) {
	if r.exchange == nil {
		return "", ""
	}
	s := &r.exchange.conn.stats
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.software, s.softwareVersion
}

// setSoftware records the client library that an ApiVersions request names, unless the request was rejected.
func (s *statistics) setSoftware(req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	if req.ClientSoftwareName == "" || errcode.Code(resp.ErrorCode) != errcode.None {
		return
	}
	// The copies keep the connection from retaining the memory of the request.
	name, version := strings.Clone(clients.Text(req.ClientSoftwareName)), strings.Clone(clients.Text(req.ClientSoftwareVersion))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.software, s.softwareVersion = name, version
}

// record counts a request that completed at the given age of the connection. It does not allocate.
func (s *statistics) record(age time.Duration, served *Served) {
	latency := max(served.Total()-served.Parked, 0).Microseconds()
	request := clients.Activity{
		Requests: 1, BytesIn: int64(served.RequestBytes), BytesOut: int64(served.ResponseBytes),
		LatencySumMicros: latency, LatencyMaxMicros: latency, ThrottleMicros: served.Throttled.Microseconds(),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	eachError(served.Response, func(code errcode.Code) {
		// MEMBER_ID_REQUIRED is a step of every first JoinGroup (KIP-394), and would make each healthy consumer look as if it had failed.
		if code != errcode.MemberIDRequired {
			s.counts.AddError(age, served.Key, code)
			request.Failed = 1
		}
	})
	s.counts.AddRequest(age, served.Key, served.Version, request)
}

// eachError calls each with every error code in a response other than NONE. response is nil for a Produce request with acks=0. Produce and Fetch
// responses have typed code, because reflection would cost up to 30% as much as encoding them.
func eachError(response kmsg.Response, each func(errcode.Code)) {
	report := func(code int16) {
		if code != 0 {
			each(errcode.Code(code))
		}
	}
	switch r := response.(type) {
	case nil:
	case *kmsg.ProduceResponse:
		for i := range r.Topics {
			partitions := r.Topics[i].Partitions
			for j := range partitions {
				report(partitions[j].ErrorCode)
			}
		}
	case *kmsg.FetchResponse:
		report(r.ErrorCode)
		for i := range r.Topics {
			partitions := r.Topics[i].Partitions
			for j := range partitions {
				report(partitions[j].ErrorCode)
			}
		}
	case *kmsg.ShareFetchResponse:
		eachErrorByReflection(response, each)
		// A share consumer sends most acknowledgements with a fetch, whose response reports their errors in a separate field.
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				report(r.Topics[i].Partitions[j].AcknowledgeErrorCode)
			}
		}
	default:
		eachErrorByReflection(response, each)
	}
}

// eachErrorByReflection calls each with the value of every ErrorCode field in a response, unless the value is NONE.
func eachErrorByReflection(response kmsg.Response, each func(errcode.Code)) {
	message := reflect.ValueOf(response).Elem()
	codesOf(message.Type()).Each(message, func(code int64) {
		if code != 0 {
			each(errcode.Code(code))
		}
	})
}

// codesByType caches the *protocol.Codes of each response type.
var codesByType sync.Map

func codesOf(t reflect.Type) *protocol.Codes {
	codes, ok := codesByType.Load(t)
	if !ok {
		codes, _ = codesByType.LoadOrStore(t, protocol.CodesOf(t))
	}
	return codes.(*protocol.Codes)
}
