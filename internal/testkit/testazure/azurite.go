package testazure

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"kvorum/internal/testkit/testinstall"
	"kvorum/internal/testkit/testtier"
)

// The account and the container that every server has, and the key that gives access to them.
const (
	Account    = "kvorum"
	Container  = "tiered"
	AccountKey = "a3ZvcnVtLXNlY3JldA=="
)

const (
	azurite = "azurite@3.38.0"
	// startTimeout allows for a busy machine.
	startTimeout = 2 * time.Minute
)

// Start starts Azurite with an empty Container and returns the account's URL. The server runs until the test ends. The test belongs to the peers tier.
func Start(t testing.TB) string {
	t.Helper()
	testtier.Peers(t)
	installed, err := testinstall.Cached(azurite, []string{"node", "npm"}, func(dir string) error {
		return testinstall.Run("npm", "install", "--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", dir, azurite)
	})
	testtier.Needs(t, "Azurite", err)
	ctx, kill := context.WithCancel(t.Context())
	defer time.AfterFunc(startTimeout, kill).Stop()
	// The SDK requests a later version of the API than Azurite knows.
	server := exec.CommandContext(ctx, filepath.Join(installed, "node_modules", ".bin", "azurite-blob"),
		"--blobHost", "127.0.0.1", "--blobPort", "0", "--disableTelemetry", "--inMemoryPersistence", "--skipApiVersionCheck", "--silent")
	server.Dir, server.Stderr = t.TempDir(), t.Output()
	server.Env = []string{"PATH=" + os.Getenv("PATH"), "AZURITE_ACCOUNTS=" + Account + ":" + AccountKey}
	output, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // The end of the test kills the server.
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if _, address, ok := strings.Cut(lines.Text(), "successfully listens on "); ok {
			if err := createContainer(ctx, address+"/"+Account); err != nil {
				t.Fatal(err)
			}
			return address + "/" + Account
		}
	}
	t.Fatalf("Azurite exited, or is not ready after %v", startTimeout)
	return ""
}

func createContainer(ctx context.Context, endpoint string) error {
	client, err := container.NewClientFromConnectionString(ConnectionString(endpoint), Container, nil)
	if err == nil {
		_, err = client.Create(ctx, nil)
	}
	return err
}

// ConnectionString returns the connection string for the URL that Start returned.
func ConnectionString(endpoint string) string {
	return "AccountName=" + Account + ";AccountKey=" + AccountKey + ";BlobEndpoint=" + endpoint + ";"
}
