package storage

import (
	"io"
	"net"
	"testing"
	"time"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/vfs"
)

// The kernel can evict a record from the page cache at any time, so even the latest one may come from the device.
func TestOnlyARecipientThatVerifiesGetsALatestBatchUnchecked(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	for _, rechecked := range []bool{false, true} {
		l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
		_, err := l.AppendFollower(keyedBatch(0), time.Now().UnixMilli())
		must(t, err)
		where, err := l.Locate(0)
		must(t, err)
		storagetest.Overwrite(t, vfs.Default, where.File, int64(len(keyedBatch(0))-3), 0xff)
		conn, err := net.Dial("tcp", listener.Addr().String())
		must(t, err)
		peer, err := listener.Accept()
		must(t, err)
		s, err := l.Read(0, 1<<20, l.LogEnd(), true)
		must(t, err)
		s.Rechecked = rechecked
		_, refused := s.WriteTo(conn)
		s.Release()
		must(t, conn.Close())
		received, err := io.ReadAll(peer)
		if succeed(t, err, peer.Close(), l.Abandon()); (refused == nil) != rechecked || (len(received) > 0) != rechecked {
			t.Errorf("rechecked %t: sent %d bytes of a corrupt batch, and got %v", rechecked, len(received), refused)
		}
	}
}
