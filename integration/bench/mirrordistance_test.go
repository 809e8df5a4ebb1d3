package bench

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kvorum/internal/testkit/slowlink"
)

const mirrorRoundTrip = 50 * time.Millisecond

// measureSlowLink alternates between a mirror and a plain TCP copy through links of the same kind. Both rates count the bytes on the link.
func (m *mirrorSites) measureSlowLink(t *testing.T, row, topic string, records int64) {
	bytes := records * mirrorRecordBytes / 2 // The random half of the values is slightly less than the compressed backlog.
	var mirrored, plain, fractions, costs []float64
	var connections int
	for range m.rounds {
		var mirrorRate, plainRate, cost float64
		undisturbed(t, measuredInterference, func() {
			m.prepareRound(t)
			remove := m.copyFrom(t, m.link.Addr(), topic)
			mirrorRate, connections = linkRate(t, m.link, bytes)
			m.awaitRecords(t, records, topic)
			cost = (m.used(t, m).destination - m.resumedCPU.destination) / (float64(records*mirrorRecordBytes) / 1e9)
			remove()
			awaitIdleNodes(t, m.processes())
			plainRate = plainCopy(t, connections, bytes)
		})
		mirrored, plain, fractions = append(mirrored, mirrorRate), append(plain, plainRate), append(fractions, mirrorRate/plainRate)
		costs = append(costs, cost)
	}
	note(t, kvorum, row+"connections", 0, fmt.Sprint(connections))
	noteRate(t, kvorum, row+"throughput of the mirror", mirrorRecordBytes, mirrored)
	noteRate(t, kvorum, row+"throughput of a plain TCP copy", mirrorRecordBytes, plain)
	notePercent(t, kvorum, row+"mirror compared with the plain TCP copy", "", fractions)
	noteCPU(t, kvorum, row+"added CPU time, destination nodes", costs)
}

// linkRate watches a transfer that has just been started. It returns the rate between 10% and 90% of the bytes, which leaves out the connection setup
// and the uneven end. It also returns the number of connections that carried more than 1% of the bytes.
func linkRate(t *testing.T, link *slowlink.Link, bytes int64) (rate float64, connections int) {
	t.Helper()
	base, before := link.Forwarded(), link.Downloads()
	reach := func(n int64) (time.Time, int64) {
		for started := time.Now(); link.Forwarded()-base < n; time.Sleep(time.Millisecond) {
			if time.Since(started) > 2*time.Minute {
				t.Fatalf("the link has carried %d of %d bytes after two minutes", link.Forwarded()-base, n)
			}
		}
		return time.Now(), link.Forwarded()
	}
	from, first := reach(bytes / 10)
	to, last := reach(bytes * 9 / 10)
	for i, n := range link.Downloads() {
		if i < len(before) {
			n -= before[i]
		}
		if n > bytes/100 {
			connections++
		}
	}
	return float64(last-first) / to.Sub(from).Seconds(), connections
}

// plainCopy sends bytes from memory through a new link, divided among connections, and discards them. It returns the rate.
func plainCopy(t *testing.T, connections int, bytes int64) float64 {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	link, block := slowlink.NewDelayed(t, listener.Addr().String(), mirrorRoundTrip), randomBytes(256<<10)
	blocks := int(bytes)/connections/len(block) + 1
	var work errgroup.Group
	for range connections {
		work.Go(func() error {
			conn, err := listener.Accept()
			if err != nil {
				return err
			}
			defer conn.Close()
			for i := 0; i < blocks && err == nil; i++ {
				_, err = conn.Write(block)
			}
			return err
		})
		work.Go(func() error {
			conn, err := net.Dial("tcp", link.Addr())
			if err != nil {
				return err
			}
			defer conn.Close()
			buffer := make([]byte, len(block))
			for i := 0; i < blocks && err == nil; i++ {
				_, err = io.ReadFull(conn, buffer)
			}
			return err
		})
	}
	rate, _ := linkRate(t, link, bytes)
	if err := work.Wait(); err != nil {
		t.Fatal(err)
	}
	return rate
}
