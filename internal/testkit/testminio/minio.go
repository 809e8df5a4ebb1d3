// Package testminio runs a MinIO server on the loopback interface for tests, and a proxy that injects the faults of an S3 service.
package testminio

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"kvorum/internal/testkit/testtier"
)

// The bucket that every server has, and the credentials that give access to it.
const (
	Bucket          = "tiered"
	Region          = "us-east-1"
	AccessKeyID     = "kvorum"
	SecretAccessKey = "kvorum-secret"
)

// startTimeout allows for a busy machine. An idle one needs about a second.
const startTimeout = 2 * time.Minute

// Start starts a server with an empty Bucket and returns its URL. The server runs until the test ends. The test belongs to the peers tier.
func Start(t testing.TB) string {
	t.Helper()
	testtier.Peers(t)
	program, address, dir := find(t), freeAddress(t), t.TempDir()
	data := filepath.Join(dir, "data")
	if err := os.MkdirAll(filepath.Join(data, Bucket), 0o755); err != nil { // MinIO serves each top-level directory as a bucket.
		t.Fatal(err)
	}
	server := exec.CommandContext(t.Context(), program, "server", "--quiet", "--certs-dir", filepath.Join(dir, "certs"), "--address", address, data)
	server.Env = []string{
		"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "MINIO_ROOT_USER=" + AccessKeyID, "MINIO_ROOT_PASSWORD=" + SecretAccessKey,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off",
	}
	server.Stdout, server.Stderr = t.Output(), t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		_ = server.Wait() // The end of the test kills the server.
		close(exited)
	}()
	t.Cleanup(func() { <-exited })
	awaitReady(t, "http://"+address, exited)
	return "http://" + address
}

// find returns the path of the minio program, which is on the PATH or where .ci/run installs it.
func find(t testing.TB) string {
	t.Helper()
	program, err := exec.LookPath("minio")
	if err != nil {
		cache, _ := os.UserCacheDir()
		program, err = exec.LookPath(filepath.Join(cache, "kvorum-minio", "bin", "minio"))
	}
	testtier.Needs(t, "minio, which `.ci/run tools` installs", err)
	return program
}

func freeAddress(t testing.TB) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}

func awaitReady(t testing.TB, url string, exited <-chan struct{}) {
	t.Helper()
	client, deadline := http.Client{Timeout: 5 * time.Second}, time.After(startTimeout)
	defer client.CloseIdleConnections()
	for {
		if response, err := client.Get(url + "/minio/health/cluster"); err == nil {
			if response.Body.Close(); response.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case <-exited:
			t.Fatal("minio exited before it was ready")
		case <-deadline:
			t.Fatalf("minio is not ready after %v", startTimeout)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
