package node_test

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/node"
)

// startOldController returns the address of a server that responds to ApiVersions like a controller of kvorum 0.9.0 or earlier.
func startOldController(t *testing.T) string {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		serving.Wait()
	})
	versions := &kmsg.ApiVersionsResponse{Version: 3, ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.BrokerRegistration.Int16()}}}
	serving.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			var header [12]byte // size, API key, version, correlation ID
			if _, err := io.ReadFull(conn, header[:]); err == nil {
				_, _ = io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(header[:]))-8) // The node retries after any failure.
				response := versions.AppendTo(header[8:])
				_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(response))), response...))
			}
			_ = conn.Close()
		}
	})
	return l.Addr().String()
}

func TestNodeStopsForAControllerOfAnOldRelease(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	old := startOldController(t)
	cfg := combined(t, "controller.quorum.bootstrap.servers=127.0.0.1:0,"+old)
	err := node.Run(ctx, cfg, node.Options{Logger: slog.New(slog.DiscardHandler), ShutdownTimeout: 2 * time.Second})
	for _, want := range []string{old + " runs kvorum 0.9.0 or earlier", "upgrade every node to 0.10.0 first", "stop all nodes", "do not start it with"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
