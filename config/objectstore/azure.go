package objectstore

import (
	"cmp"
	"encoding/base64"
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// Azure locates a container of Azure Blob Storage and holds the options of its client. Container is required, and Account or Endpoint.
type Azure struct {
	Container, Account string
	// Endpoint is the URL of the account's blob service. The default is in Azure's public cloud.
	Endpoint string
	// AccountKey takes precedence over SASToken. Without both, the client finds credentials in its environment.
	AccountKey, SASToken string
	// BlockSize is the size of each block of a large upload, and the size of an upload's buffer. The default is 25 MiB.
	BlockSize int64
}

// The names become parts of a URL.
var (
	accountName   = regexp.MustCompile(`^[a-z0-9]{3,24}$`)
	containerName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$`)
)

// The errors of Validate that concern a secret.
var (
	ErrAccountKey = errors.New("invalid account key: must be in base64, without quotes")
	ErrSASToken   = errors.New("invalid SAS token: must be only the query of a SAS URL, as in sv=...&sig=SIGNATURE")
)

// ParseConnectionString returns the account, the endpoint and the credentials in a connection string. An error never quotes the text.
func ParseConnectionString(text string) (Azure, error) {
	values := map[string]string{}
	for setting := range strings.SplitSeq(text, ";") {
		name, value, ok := strings.Cut(strings.TrimSpace(setting), "=")
		if !ok && name != "" {
			return Azure{}, errors.New("a connection string must have the form NAME=VALUE;NAME=VALUE")
		}
		values[strings.ToLower(name)] = value
	}
	a := Azure{Account: values["accountname"], Endpoint: values["blobendpoint"], AccountKey: values["accountkey"], SASToken: values["sharedaccesssignature"]}
	if a.Account+a.Endpoint == "" || a.AccountKey+a.SASToken == "" {
		return Azure{}, errors.New("a connection string needs AccountName or BlobEndpoint, and AccountKey or SharedAccessSignature")
	}
	if a.Endpoint == "" {
		a.Endpoint = cmp.Or(values["defaultendpointsprotocol"], "https") + "://" + a.Account + ".blob." + cmp.Or(values["endpointsuffix"], "core.windows.net")
	}
	return a, nil
}

// ServiceURL returns the URL of the account's blob service, without a trailing slash.
func (a Azure) ServiceURL() string {
	return cmp.Or(strings.TrimRight(a.Endpoint, "/"), "https://"+a.Account+".blob.core.windows.net")
}

// SAS returns the query parameters of SASToken. It returns nil unless the token is well-formed and has a signature.
func (a Azure) SAS() url.Values {
	// Some tools do not escape the plus signs of the signature.
	query, err := url.ParseQuery(strings.ReplaceAll(strings.TrimPrefix(a.SASToken, "?"), "+", "%2B"))
	if err != nil || query.Get("sig") == "" || strings.Contains(a.SASToken, "://") {
		return nil
	}
	return query
}

// Validate checks that a client can be created. An error quotes no value, because it may be a misplaced secret.
func (a Azure) Validate() error {
	_, keyErr := base64.StdEncoding.DecodeString(a.AccountKey)
	switch {
	case a.Account == "" && (a.Endpoint == "" || a.AccountKey != ""):
		return errors.New("the storage account is not set; set the URL parameter account, or the config rsm.config.storage.azure.account.name")
	case keyErr != nil:
		return ErrAccountKey
	case a.SASToken != "" && a.SAS() == nil:
		return ErrSASToken
	}
	return a.checkNames()
}

// checkNames checks the fields that a URL can contain.
func (a Azure) checkNames() error {
	switch u, err := url.Parse(a.ServiceURL()); {
	case !containerName.MatchString(a.Container):
		return errors.New("invalid container name: must have 3 to 63 lower-case letters, digits and hyphens")
	case a.Account != "" && !accountName.MatchString(a.Account):
		return errors.New("invalid storage account name: must have 3 to 24 lower-case letters and digits")
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.ContainsAny(a.Endpoint, "?#"):
		return errors.New("invalid endpoint: must have the form https://host[:port][/account], without a SAS token")
	}
	return nil
}

// String returns the container's URL without credentials, so that printing the value cannot reveal them.
func (a Azure) String() string { return Location{Azure: a}.String() }
