package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"kvorum/config/objectstore"
)

const (
	minBlockSize = 100 << 10
	// maxRetryAfter is the longest delay that a throttling response can request. The SDK does not retry after a longer one.
	maxRetryAfter = 10 * time.Second
	// tokenTimeout limits the wait for a token of Microsoft Entra ID.
	tokenTimeout = 20 * time.Second
)

// openAzure validates the configuration and returns the store. It sends no request.
func openAzure(config objectstore.Azure, stallTimeout time.Duration) (*Azure, error) {
	// The variables may be meant for the Azure CLI and another account.
	if config.AccountKey == "" && config.SASToken == "" && cmp.Or(os.Getenv("AZURE_STORAGE_ACCOUNT"), config.Account) == config.Account {
		config.AccountKey, config.SASToken = strings.TrimSpace(os.Getenv("AZURE_STORAGE_KEY")), strings.TrimSpace(os.Getenv("AZURE_STORAGE_SAS_TOKEN"))
	}
	a := &Azure{signature: config.SAS().Get("sig")}
	a.cloud = cloud{service: a, name: "Azure container " + config.Container, partSize: cmp.Or(config.BlockSize, defaultPartSize), transport: newTransport()}
	err := config.Validate()
	if a.partSize < minBlockSize || a.partSize > maxPartSize {
		err = fmt.Errorf("invalid block size %d: must be between %d and %d bytes", a.partSize, minBlockSize, maxPartSize)
	}
	if err == nil {
		a.client, err = a.newContainerClient(config, stallTimeout)
	}
	if err != nil {
		return nil, fmt.Errorf("open Azure container %q: %w", config.Container, err)
	}
	return a, nil
}

func (a *Azure) newContainerClient(config objectstore.Azure, stallTimeout time.Duration) (*container.Client, error) {
	address := config.ServiceURL() + "/" + config.Container
	transport := checkingTransport{next: stallTransport{next: a.transport, timeout: stallTimeout}, expect: expectAzure}
	retries := policy.RetryOptions{MaxRetries: requestAttempts - 1, RetryDelay: firstRetryDelay / 2, MaxRetryDelay: maxRetryAfter}
	options := &container.ClientOptions{ClientOptions: azcore.ClientOptions{Transport: newClient(transport), Retry: retries}}
	switch {
	case config.AccountKey != "":
		key, err := container.NewSharedKeyCredential(config.Account, config.AccountKey)
		if err != nil {
			return nil, err
		}
		return container.NewClientWithSharedKeyCredential(address, key, options)
	case config.SASToken != "":
		options.Transport = newClient(sasTransport{transport, config.SAS().Encode()})
		return container.NewClientWithNoCredential(address, options)
	case !strings.HasPrefix(strings.ToLower(address), "https:"):
		return nil, errors.New("an endpoint without TLS needs an account key or a SAS token; set AZURE_STORAGE_KEY or rsm.config.storage.azure.account.key")
	}
	chain, err := azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{
		ClientOptions: azcore.ClientOptions{Transport: newClient(tokenTransport{a.transport})},
	})
	if err != nil {
		return nil, err
	}
	return container.NewClient(address, azureIdentity{chain}, options)
}

// sasTransport adds a SAS token to each request. The SDK and net/http quote URLs in their errors, so they must not see the token.
type sasTransport struct {
	next  http.RoundTripper
	token string
}

func (t sasTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	signed := request.Clone(request.Context())
	signed.URL.RawQuery = strings.TrimPrefix(request.URL.RawQuery+"&"+t.token, "&")
	response, err := t.next.RoundTrip(signed)
	if err == nil {
		response.Request = request
	}
	return response, err
}

// tokenTransport limits the responses of the sources of tokens.
type tokenTransport struct{ next http.RoundTripper }

func (t tokenTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxDocumentBytes)
	}
	return response, err
}

// azureIdentity limits the wait for a token. The SDK refreshes a token early, and still uses it if that fails.
type azureIdentity struct{ chain azcore.TokenCredential }

func (i azureIdentity) GetToken(ctx context.Context, options policy.TokenRequestOptions) (azcore.AccessToken, error) {
	timeout := tokenTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // The caller needs the remaining time for its request.
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	token, err := i.chain.GetToken(limited, options)
	if err != nil {
		err = fmt.Errorf("found no Azure credentials; set an account key or a SAS token, or check the workload or managed identity: %w", err)
	}
	return token, noCredentials(ctx, err)
}
