package reader

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"kvorum/broker/remote/object"
)

func TestFetchTimes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.fill(1, 5, 100)
		l := f.upload(object.Options{ChunkSize: 1000})
		f.beforeGet = func(context.Context, string) error { time.Sleep(time.Second); return nil }
		r, stop := f.start(Config{CacheBytes: 1 << 20})
		defer stop()
		want := func(what string, count uint64, seconds float64) {
			t.Helper()
			var m dto.Metric
			check(r.FetchTimes().Metric(prometheus.NewDesc("times", "", nil, nil)).Write(&m))
			if h := m.GetHistogram(); h.GetSampleCount() != count || h.GetSampleSum() != seconds {
				t.Errorf("after %s: got %d reads in %v s, want %d in %v s", what, h.GetSampleCount(), h.GetSampleSum(), count, seconds)
			}
		}
		first := must(fetch(r, l, Request{MinOne: true}))
		want("downloading the manifest and a chunk", 1, 2)
		must(fetch(r, l, Request{Offset: first.End, MinOne: true, Peek: true}))
		want("a peek", 1, 2)
		must(fetch(r, l, Request{Offset: first.End, MinOne: true}))
		want("a cached read", 2, 2)
	})
}
