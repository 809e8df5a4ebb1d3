// Package objectstore describes where tiered storage keeps its objects, and converts that description to and from a URL.
package objectstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Location is a directory, an S3 bucket or an Azure container, and a prefix in it.
type Location struct {
	// Directory is the root of a store in a file system. It is empty for any other store.
	Directory string
	S3        S3
	Azure     Azure
	// Prefix is prepended to every key. No slash is added to it.
	Prefix string
}

// S3 locates a bucket and holds the options of its client. Only Bucket is required.
type S3 struct {
	Bucket string
	// Region is the bucket's region. If it is empty, the client requests the bucket's location.
	Region string
	// Endpoint is the URL of an S3-compatible service. The default is Amazon S3.
	Endpoint string
	// PathStyle forces the bucket name into the URL's path. Otherwise, the name is part of the host name for services that are known to support that.
	PathStyle bool
	// SkipCertificateCheck makes the client accept any TLS certificate.
	SkipCertificateCheck bool
	// PartSize is the size of each part of a multipart upload, and the size of an upload's buffer. The default is 25 MiB.
	PartSize int64
	// CallTimeout limits the wait for the response to a request including its retries, and AttemptTimeout the wait in each attempt. 0 is no limit.
	CallTimeout, AttemptTimeout time.Duration
	// StorageClass is the storage class of new objects. The default is the service's default.
	StorageClass string
	// AccessKeyID, SecretAccessKey and SessionToken are static credentials.
	AccessKeyID, SecretAccessKey, SessionToken string
	// CredentialsFile is a properties file with credentials, in the format of Aiven's plugin.
	CredentialsFile string
	// Credentials is the source of credentials if there are neither static credentials nor a CredentialsFile.
	Credentials CredentialSource
}

// CredentialSource is a standard source of AWS credentials.
type CredentialSource uint8

const (
	// DefaultChain tries Environment, Profile and, if the endpoint belongs to AWS, Role.
	DefaultChain CredentialSource = iota
	// Environment is AWS_ACCESS_KEY_ID and the related variables.
	Environment
	// Profile is a profile in the shared files, by default ~/.aws/credentials and ~/.aws/config.
	Profile
	// Role is the IAM role of the web identity, the container or the instance.
	Role
)

// parameters lists the query parameters of each URL scheme.
var parameters = map[string][]string{
	"s3":     {"endpoint", "region", "path-style", "raw-prefix"},
	"azblob": {"account", "endpoint", "raw-prefix"},
	"file":   {"prefix", "raw-prefix"},
}

// Forms lists the forms of a URL, for messages.
const Forms = "s3://bucket/prefix, azblob://container/prefix?account=NAME or file:///path"

// ParseURL parses s3://bucket/prefix?endpoint=URL&region=NAME&path-style=true, azblob://container/prefix?account=NAME&endpoint=URL or
// file:///path?prefix=PREFIX. A non-empty prefix gets a trailing slash.
// The parameter raw-prefix takes the place of the prefix and gets no slash, for a store that Aiven's plugin wrote with such a prefix. An error never
// quotes the URL, which may contain a password by mistake.
func ParseURL(text string) (Location, error) {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil {
		return Location{}, errors.New("the URL is malformed; use " + Forms)
	}
	if err := checkForm(u); err != nil {
		return Location{}, err
	}
	query := u.Query()
	var l Location
	switch u.Scheme {
	case "file":
		l.Directory, l.Prefix = filepath.Clean(u.Path), query.Get("prefix")
	case "azblob":
		l.Azure, l.Prefix = Azure{Container: u.Host, Account: query.Get("account"), Endpoint: query.Get("endpoint")}, strings.TrimPrefix(u.Path, "/")
	default:
		l.S3, l.Prefix = S3{Bucket: u.Host, Region: query.Get("region"), Endpoint: query.Get("endpoint")}, strings.TrimPrefix(u.Path, "/")
	}
	if query.Has("path-style") {
		if l.S3.PathStyle, err = strconv.ParseBool(query.Get("path-style")); err != nil {
			return Location{}, errors.New("path-style must be true or false")
		}
	}
	switch {
	case l.Prefix == "":
		l.Prefix = query.Get("raw-prefix")
	case query.Has("raw-prefix"):
		return Location{}, errors.New("the URL has both a prefix and raw-prefix; remove one of them")
	case !strings.HasSuffix(l.Prefix, "/"):
		l.Prefix += "/"
	}
	if err := l.Validate(); err != nil {
		return Location{}, err
	}
	return l, nil
}

// GCSAdvice explains how to use Google Cloud Storage.
const GCSAdvice = "create an HMAC key and use the S3 API of Google Cloud Storage, with s3://bucket/prefix?endpoint=https://storage.googleapis.com&region=auto"

func checkForm(u *url.URL) error {
	allowed := parameters[u.Scheme]
	query, err := url.ParseQuery(u.RawQuery)
	switch {
	case u.Scheme == "gs":
		return errors.New("gs:// is not supported; " + GCSAdvice)
	case allowed == nil || u.Opaque != "":
		return errors.New("the URL must have the form " + Forms)
	case u.Scheme == "azblob" && (u.User != nil || query.Has("sig")):
		return errors.New("the URL must not contain credentials; set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, or the rsm.config.storage.azure.* configs")
	case u.Scheme == "azblob" && (u.Host == "" || strings.ContainsAny(u.Host, ".:")):
		return errors.New("an Azure URL starts with the container's name, as in azblob://container/prefix?account=NAME")
	case u.User != nil:
		return errors.New("the URL must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the rsm.config.storage.aws.* configs")
	case err != nil || u.Fragment != "":
		return errors.New("the URL has a malformed query or a fragment; percent-encode special characters")
	case u.Scheme == "file" && (u.Host != "" || u.Path == ""):
		return errors.New("a file URL needs three slashes and an absolute path, as in file:///mnt/kafka")
	case u.Scheme == "s3" && (u.Host == "" || u.Port() != ""):
		return errors.New("an S3 URL starts with the bucket's name, as in s3://bucket/prefix?endpoint=https://host:9000")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(allowed, name) {
			return fmt.Errorf("unknown URL parameter %q; the parameters of %s:// are %s", name, u.Scheme, strings.Join(allowed, ", "))
		}
		if len(query[name]) > 1 {
			return fmt.Errorf("the URL parameter %s is set more than once", name)
		}
	}
	return nil
}

// Validate checks the prefix and the endpoint.
func (l Location) Validate() error {
	// S3 accepts any prefix, but in a directory a key is a path.
	if l.Directory != "" && !fs.ValidPath(l.Prefix+"x") {
		return fmt.Errorf(`invalid prefix %q: in a directory, it must be a relative path without empty, "." or ".." elements`, l.Prefix)
	}
	if l.Azure.Container != "" {
		return l.Azure.checkNames()
	}
	_, err := l.S3.EndpointURL()
	return err
}

// SameStore reports whether l names the directory, bucket or container of other, with any prefix. l may omit the endpoint and the account.
func (l Location) SameStore(other Location) bool {
	same := func(own, others string) bool {
		return own == "" || strings.TrimRight(own, "/") == strings.TrimRight(others, "/")
	}
	return filepath.Clean(l.Directory) == filepath.Clean(other.Directory) && l.S3.Bucket == other.S3.Bucket && same(l.S3.Endpoint, other.S3.Endpoint) &&
		l.Azure.Container == other.Azure.Container && same(l.Azure.Endpoint, other.Azure.ServiceURL()) &&
		(same(l.Azure.Account, other.Azure.Account) || l.Azure.ServiceURL() == other.Azure.ServiceURL())
}

// EndpointURL returns the URL of the service.
func (s S3) EndpointURL() (*url.URL, error) {
	if s.Endpoint == "" {
		return &url.URL{Scheme: "https", Host: "s3.amazonaws.com"}, nil
	}
	u, err := url.Parse(s.Endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		// The error omits the URL, which may contain a password.
		return nil, errors.New("invalid endpoint: must have the form http://host[:port] or https://host[:port]")
	}
	return u, nil
}

// String returns the bucket's URL without credentials, so that printing the value cannot reveal them.
func (s S3) String() string { return Location{S3: s}.String() }

// String returns the URL that ParseURL accepts. It contains no credentials.
func (l Location) String() string {
	u, query, prefix := url.URL{Scheme: "file", Path: l.Directory}, url.Values{}, l.Prefix
	set := func(name, value string) {
		if value != "" {
			query.Set(name, value)
		}
	}
	if !strings.HasSuffix(prefix, "/") {
		set("raw-prefix", prefix)
		prefix = ""
	}
	if l.Directory != "" {
		set("prefix", prefix)
	} else {
		u = url.URL{Scheme: "s3", Host: l.S3.Bucket, Path: prefix}
		if strings.HasPrefix(prefix, "/") {
			u.Path = "/" + prefix
		}
		if l.Azure.Container != "" {
			u.Scheme, u.Host = "azblob", l.Azure.Container
		}
		set("account", l.Azure.Account)
		set("endpoint", cmp.Or(l.S3.Endpoint, l.Azure.Endpoint))
		set("region", l.S3.Region)
		if l.S3.PathStyle {
			set("path-style", "true")
		}
	}
	// Colons and slashes are valid in a query, and an endpoint is easier to read with them.
	u.RawQuery = strings.NewReplacer("%3A", ":", "%2F", "/").Replace(query.Encode())
	return u.String()
}
