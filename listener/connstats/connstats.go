// Package connstats counts the requests, errors and latency of one connection, in a fixed amount of memory and without allocating. Package listener
// records each completed request here, and DescribeClients reports the result.
//
//kvorum:pure
package connstats

import (
	"time"

	"kvorum/protocol"
	"kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

const (
	// maxAPIs is enough for a transactional producer or a group member that uses one connection for everything, apart from its handshake.
	maxAPIs = 12
	// maxErrors is the number of combinations of API and error code that a connection tracks.
	maxErrors = 6
	// minutes is the number of minutes that recent figures are summed from: clients.RecentPeriod and the current, incomplete minute.
	minutes = int64(clients.RecentPeriod/time.Minute) + 1
)

// Stats holds the statistics of a connection. All times are ages: durations since the connection was opened, which a jump of the wall clock does not
// affect. The zero value is ready to use, and a copy is a snapshot. Stats is not safe for concurrent use.
type Stats struct {
	total clients.Activity
	// byMinute is a ring that is indexed by age in minutes. Its latest entry is the minute of lastRequest.
	byMinute    [minutes]clients.Activity
	lastRequest time.Duration

	// apis and errors are ordered by their latest use, latest first. A new entry evicts the last one, whose count moves to otherRequests or otherErrors.
	apis                       [maxAPIs]apiCount
	errors                     [maxErrors]errorCount
	otherRequests, otherErrors int64
}

type apiCount struct {
	key      protocol.Key
	version  int16
	activity clients.Activity
}

type errorCount struct {
	key   protocol.Key
	code  errcode.Code
	count int64
	last  time.Duration
}

// AddRequest counts a request that completed at the given age, which must not decrease from call to call.
func (s *Stats) AddRequest(age time.Duration, key protocol.Key, version int16, request clients.Activity) {
	now := minuteOf(age)
	for m := max(minuteOf(s.lastRequest)+1, now-minutes+1); m <= now; m++ {
		s.byMinute[m%minutes] = clients.Activity{}
	}
	s.lastRequest = age
	s.byMinute[now%minutes].Add(request)
	s.total.Add(request)

	i := 0
	for i < maxAPIs-1 && (s.apis[i].key != key || s.apis[i].version != version) {
		i++
	}
	api := moveToFront(s.apis[:], i)
	if api.key != key || api.version != version {
		s.otherRequests += api.activity.Requests
		*api = apiCount{key: key, version: version}
	}
	api.activity.Add(request)
}

// AddError counts one occurrence of an error code in a response.
func (s *Stats) AddError(age time.Duration, key protocol.Key, code errcode.Code) {
	i := 0
	for i < maxErrors-1 && (s.errors[i].key != key || s.errors[i].code != code) {
		i++
	}
	e := moveToFront(s.errors[:], i)
	if e.key != key || e.code != code {
		s.otherErrors += e.count
		*e = errorCount{key: key, code: code}
	}
	e.count++
	e.last = age
}

func moveToFront[T any](entries []T, i int) *T {
	if i > 0 {
		entry := entries[i]
		copy(entries[1:], entries[:i])
		entries[0] = entry
	}
	return &entries[0]
}

func minuteOf(age time.Duration) int64 { return int64(max(age, 0) / time.Minute) }

// Total returns the activity since the connection was opened.
func (s *Stats) Total() clients.Activity { return s.total }

// Recent returns the activity in the clients.RecentPeriod before the given age.
func (s *Stats) Recent(age time.Duration) (recent clients.Activity) {
	last := minuteOf(s.lastRequest)
	for m := max(max(minuteOf(age), last)-minutes+1, 0); m <= last; m++ {
		recent.Add(s.byMinute[m%minutes])
	}
	return recent
}

// LastRequest returns the age at which the latest request completed. It returns false if there has been none.
func (s *Stats) LastRequest() (age time.Duration, ok bool) {
	return s.lastRequest, s.total.Requests > 0
}

// Breakdown returns the requests by API and the errors by code, unsorted. opened is when the connection was opened.
func (s *Stats) Breakdown(opened time.Time) *clients.Details {
	d := &clients.Details{OtherRequests: s.otherRequests, OtherErrors: s.otherErrors}
	for _, a := range s.apis {
		if a.activity.Requests > 0 {
			d.APIs = append(d.APIs, clients.API{Name: a.key.String(), Version: a.version, Activity: a.activity})
		}
	}
	for _, e := range s.errors {
		if e.count > 0 {
			d.Errors = append(d.Errors, clients.Error{API: e.key.String(), Name: e.code.String(), Count: e.count, LastAt: opened.Add(e.last)})
		}
	}
	return d
}
