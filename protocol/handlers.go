package protocol

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// The API keys that a listener treats specially. It handles ApiVersions and SASL itself, and reuses the frame buffers of Produce requests.
const (
	KeyProduce          Key = 0
	KeySASLHandshake    Key = 17
	KeyAPIVersions      Key = 18
	KeySASLAuthenticate Key = 36
)

// builtinAPIs lists the APIs that a listener handles itself. They have no bound handler, and every listener advertises them. As in Apache Kafka, this
// includes SASL on listeners without SASL, so that a client that tries to authenticate receives ILLEGAL_SASL_STATE instead of concluding that the
// server is too old.
var builtinAPIs = []Key{KeySASLHandshake, KeyAPIVersions, KeySASLAuthenticate}

// Handlers binds the APIs of one listener to handlers of type H. ApiVersions advertises the bound APIs, so a listener cannot advertise an API that it
// does not serve. Bind all handlers before use. After that, Handlers is read-only and needs no lock.
type Handlers[H any] struct {
	kind  ListenerSet
	bound map[Key]binding[H]
}

type binding[H any] struct {
	min, max int16
	handler  H
}

// NewHandlers returns an empty Handlers for a listener of the given kind.
func NewHandlers[H any](kind ListenerSet) *Handlers[H] {
	return &Handlers[H]{kind: kind, bound: make(map[Key]binding[H])}
}

// Kind returns the kind of the listener.
func (h *Handlers[H]) Kind() ListenerSet { return h.kind }

// Bind binds all supported versions of an API to handler. It panics if the table does not allow the API on this kind of listener, or if the API is
// already bound.
func (h *Handlers[H]) Bind(k Key, handler H) {
	api, ok := Lookup(k)
	if !ok {
		panic(fmt.Sprintf("protocol: Bind of unknown key %d", int16(k)))
	}
	h.BindVersions(k, api.Min, api.Max, handler)
}

// BindVersions binds only the versions from minVersion to maxVersion. Other versions are neither advertised nor served.
func (h *Handlers[H]) BindVersions(k Key, minVersion, maxVersion int16, handler H) {
	api, ok := Lookup(k)
	if !ok || api.Listeners&h.kind == 0 || slices.Contains(builtinAPIs, k) {
		panic(fmt.Sprintf("protocol: %s cannot be bound on this listener (kind %b)", k, h.kind))
	}
	if minVersion > maxVersion || !api.Served(minVersion) || !api.Served(maxVersion) {
		panic(fmt.Sprintf("protocol: %s versions %d-%d are outside the supported range %d-%d", k, minVersion, maxVersion, api.Min, api.Max))
	}
	if _, twice := h.bound[k]; twice {
		panic(fmt.Sprintf("protocol: %s is bound twice", k))
	}
	h.bound[k] = binding[H]{min: minVersion, max: maxVersion, handler: handler}
}

// Lookup returns the handler for an API version, or UNSUPPORTED_VERSION if the API or version is not bound.
func (h *Handlers[H]) Lookup(k Key, version int16) (handler H, err error) {
	b, ok := h.bound[k]
	if !ok {
		return handler, errcode.New(errcode.UnsupportedVersion, "%s is not served on this listener", k)
	}
	if version < b.min || version > b.max {
		return handler, errcode.New(errcode.UnsupportedVersion, "%s version %d is not supported, only versions %d to %d", k, version, b.min, b.max)
	}
	return b.handler, nil
}

// Serves reports whether this version of an API has a handler.
func (h *Handlers[H]) Serves(k Key, version int16) bool {
	b, ok := h.bound[k]
	return ok && version >= b.min && version <= b.max
}

// Unbound returns the APIs that Apache Kafka serves on this kind of listener but that have no handler, so that tests can verify that none is missing.
// It excludes ApiVersions and SASL, which the listener handles itself.
func (h *Handlers[H]) Unbound() (missing []Key) {
	for i := range table {
		api := &table[i]
		_, ok := h.bound[api.Key]
		if !ok && !slices.Contains(builtinAPIs, api.Key) && api.Listeners&h.kind != 0 && api.Max >= api.Min {
			missing = append(missing, api.Key)
		}
	}
	return missing
}

// Features holds the feature levels that ApiVersions reports. The owner of the metadata image provides it. Epoch is the metadata offset of Finalized,
// or -1 if unknown.
type Features struct {
	Supported []SupportedFeature
	Finalized []FinalizedFeature
	Epoch     int64
	// ZkMigrationReady is read by 3.x controllers in ZooKeeper mode.
	ZkMigrationReady bool
	// ClusterID and NodeID identify the responding node. A client may specify the node that it expects (KIP-1242). If ClusterID is set, a mismatch is
	// reported to the client.
	ClusterID string
	NodeID    int32
	// AcceptsMisrouted disables that check, which controllers do not perform in Apache Kafka.
	AcceptsMisrouted bool
}

// Misrouted reports whether an ApiVersions request was intended for a different node. This can happen if a proxy misroutes it or an address now
// belongs to another cluster.
func (f *Features) Misrouted(req *kmsg.ApiVersionsRequest) bool {
	return f.ClusterID != "" && !f.AcceptsMisrouted && req.Version >= 5 && req.ClusterID != nil && (*req.ClusterID != f.ClusterID || req.NodeID != f.NodeID)
}

// SupportedFeature is the range of levels of a feature that this node supports.
type SupportedFeature struct {
	Name     string
	Min, Max int16
}

// FinalizedFeature is the cluster's finalized level of a feature.
type FinalizedFeature struct {
	Name  string
	Level int16
}

// software matches a valid client software name or version (ApiVersionsRequest.isValid).
var software = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// wellFormed implements ApiVersionsRequest.isValid. From version 3, the request must have a valid software name and version. From version 5, it must
// specify both a cluster ID and a node ID, or neither.
func wellFormed(req *kmsg.ApiVersionsRequest) bool {
	return req.Version < 3 || software.MatchString(req.ClientSoftwareName) && software.MatchString(req.ClientSoftwareVersion) &&
		(req.Version < 5 || (req.ClusterID == nil) == (req.NodeID == -1))
}

// APIVersions returns this listener's response to an ApiVersions request.
func (h *Handlers[H]) APIVersions(req *kmsg.ApiVersionsRequest, f Features) *kmsg.ApiVersionsResponse {
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	switch {
	case !wellFormed(req):
		resp.ErrorCode = int16(errcode.InvalidRequest)
		return resp
	case f.Misrouted(req):
		resp.ErrorCode = int16(errcode.RebootstrapRequired)
		return resp
	}
	resp.ApiKeys = h.announced()
	if req.Version < 3 {
		return resp
	}
	f.identify(req, resp)
	ListOwnRequests(&req.UnknownTags, &resp.UnknownTags, maps.Keys(h.bound))
	for _, s := range f.Supported {
		if s.Min == 0 && req.Version <= 3 {
			continue // old clients fail on a minimum version of 0 (KAFKA-17011)
		}
		k := kmsg.NewApiVersionsResponseSupportedFeature()
		k.Name, k.MinVersion, k.MaxVersion = s.Name, s.Min, s.Max
		resp.SupportedFeatures = append(resp.SupportedFeatures, k)
	}
	for _, s := range f.Finalized {
		k := kmsg.NewApiVersionsResponseFinalizedFeature()
		k.Name, k.MinVersionLevel, k.MaxVersionLevel = s.Name, s.Level, s.Level
		resp.FinalizedFeatures = append(resp.FinalizedFeatures, k)
	}
	resp.FinalizedFeaturesEpoch = f.Epoch
	resp.ZkMigrationReady = f.ZkMigrationReady
	return resp
}

// announced returns the bound and built-in APIs, sorted by key. It omits kvorum-specific requests, which are listed in owntag.OwnRequests instead.
func (h *Handlers[H]) announced() []kmsg.ApiVersionsResponseApiKey {
	keys := make([]kmsg.ApiVersionsResponseApiKey, 0, len(h.bound)+len(builtinAPIs))
	for k, b := range h.bound {
		if k >= FirstOwnKey {
			continue
		}
		api, _ := Lookup(k)
		a := kmsg.NewApiVersionsResponseApiKey()
		a.ApiKey, a.MinVersion, a.MaxVersion = int16(k), b.min, b.max
		if b.min == api.Min {
			a.MinVersion = api.AnnouncedMin
		}
		keys = append(keys, a)
	}
	for _, k := range builtinAPIs {
		keys = append(keys, versionsOf(k))
	}
	sort.Slice(keys, func(i, j int) bool { return keys[i].ApiKey < keys[j].ApiKey })
	return keys
}

func versionsOf(k Key) kmsg.ApiVersionsResponseApiKey {
	api, _ := Lookup(k)
	a := kmsg.NewApiVersionsResponseApiKey()
	a.ApiKey, a.MinVersion, a.MaxVersion = int16(k), api.Min, api.Max
	return a
}

// APIVersionsFallback returns the response to an ApiVersions request of an unsupported version. It is a version 0 response with UNSUPPORTED_VERSION
// and the supported range of ApiVersions, so that the client can retry (KIP-511).
func APIVersionsFallback() *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = 0
	resp.ErrorCode = int16(errcode.UnsupportedVersion)
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{versionsOf(KeyAPIVersions)}
	return resp
}
