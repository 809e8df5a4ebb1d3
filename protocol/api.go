// Package protocol implements the Kafka wire protocol on top of kmsg: frames and headers, the API table, the Envelope request, and the API versions
// that a listener advertises. Package listener passes in a frame, which is validated against the shape of the request so that a malicious frame
// cannot allocate more than Checked.Cost. The frame is then decoded into a Request and dispatched through Handlers. The package does no I/O of its
// own and keeps no state.
//
//kvorum:pure
package protocol

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Key is Kafka's API key.
type Key int16

// FirstOwnKey is the first API key of kvorum-specific requests (migration, recovery, maintenance). These requests use Kafka's framing and have the
// same kind of table entries. They are omitted from the API keys in ApiVersions responses; clients discover them with owntag.OwnRequests.
const FirstOwnKey Key = 20000

// String returns the API's name.
func (k Key) String() string {
	if api, ok := Lookup(k); ok {
		return api.Name
	}
	return fmt.Sprintf("API(%d)", int16(k))
}

// ListenerSet is a set of listener kinds. It describes either where an API is served or the roles of one listener. For example, a broker's only
// listener is both Broker and InterBroker.
type ListenerSet uint8

// The listener kinds. Apache Kafka's "broker" APIs are served on both kinds of broker listener. APIs that only nodes may use do not have the Broker
// bit.
const (
	Broker      ListenerSet = 1 << iota // a broker's client listener
	Controller                          // a controller's listener (controller.listener.names)
	InterBroker                         // inter.broker.listener.name
)

// Rule specifies how a request is authorized. If Operation is set, the owner of the listener checks it before the handler runs. If Reason is set,
// authorization is left to the handler, and Reason explains why. A test verifies that every API has one of the two on every listener that serves it,
// so no API can lack authorization.
type Rule struct {
	Resource  kmsg.ACLResourceType
	Operation kmsg.ACLOperation
	Reason    string

	// The following fields apply only to brokers.

	// Alternative is another operation that is sufficient, if any.
	Alternative kmsg.ACLOperation
	// Explicit requires the permission of a replica. On a client listener, only an ACL or super.users grants it.
	Explicit bool
	// OpenDocumentBytes is for a handler that must decode its document to authorize the request. A larger document requires ALTER on the cluster.
	OpenDocumentBytes int
}

// API is an entry in the API table.
type API struct {
	Key  Key
	Name string
	// Min and Max are the range of supported versions. If Max is less than Min, no version is supported, as for the ZooKeeper-mode control requests.
	Min, Max int16
	// AnnouncedMin is the minimum version advertised in ApiVersions, if it differs from Min.
	AnnouncedMin int16
	Listeners    ListenerSet
	// OnBroker and OnController are the authorization rules for each listener kind.
	OnBroker, OnController Rule
	// Audit is the audit rule for allowed requests.
	Audit AuditRule
	// Forwardable is true if the request may be sent in an Envelope (ApiKeys.forwardable).
	Forwardable bool

	firstFlexible int16
	shapes        []shape // indexed by version
	structSize    int     // size of the largest struct that decoding stores in an array
	lists         []list  // top-level arrays of the response
}

// Frame size limits in bytes. They are the same for every API, because users know only Kafka's limits. Some requests can be large: a Fetch for
// 100,000 partitions takes 4 MiB, and the assignments of a group with 5,000 members take 20 MiB. The memory budget in package listener limits the
// total size of all requests.
const (
	// MinFrame is the size of the smallest request: API key, version and correlation ID.
	MinFrame = 8
	// DefaultMaxFrame is Kafka's default for socket.request.max.bytes.
	DefaultMaxFrame = 100 << 20
	// MaxFrameBeforeAuth is Kafka's default for sasl.server.max.receive.size, which is large enough for the tokens of some SASL mechanisms. It also
	// applies to unsupported requests, which are read only to be rejected.
	MaxFrameBeforeAuth = 512 << 10
)

// Lookup returns the table entry for an API key.
func Lookup(k Key) (*API, bool) {
	switch {
	case k >= 0 && int(k) < len(table):
		return &table[k], true
	case own[k] != nil:
		return &own[k].API, true
	}
	return nil, false
}

// APIs iterates over the entries for Kafka's APIs in key order. It is an iter.Seq.
func APIs(yield func(*API) bool) {
	for i := range table {
		if !yield(&table[i]) {
			return
		}
	}
}

// Served reports whether version can be decoded and is served.
func (a *API) Served(version int16) bool { return version >= a.Min && version <= a.Max }

// Rule returns the authorization rule for a listener of the given kind.
func (a *API) Rule(kind ListenerSet) Rule {
	if kind&Controller != 0 {
		return a.OnController
	}
	return a.OnBroker
}

// IsQuery reports whether the API only looks up the resources that its request names.
func (a *API) IsQuery() bool {
	return strings.Contains(a.Name, "Describe") || strings.HasPrefix(a.Name, "List") || strings.HasPrefix(a.Name, "Get") || a.Key == Key(kmsg.OffsetFetch)
}

// flexible reports whether a version has tagged fields (KIP-482).
func (a *API) flexible(version int16) bool { return version >= a.firstFlexible }

func (s shape) amplification(structSize int) int {
	worst := 1
	for i := range s {
		f := &s[i]
		for _, tag := range f.tags {
			worst = max(worst, tag.amplification(structSize))
		}
		if f.inner == nil {
			continue
		}
		elem := (&checker{structSize: structSize}).elementSize(f.inner)
		for i := range f.inner { // add the cost of the element's empty strings and arrays
			switch f.inner[i].kind {
			case 's', 'c':
				elem += costString
			case '[', '<', '(':
				elem += costArray
			}
		}
		worst = max(worst, (elem+elem/4)/f.inner.minBytes()+1, f.inner.amplification(structSize))
	}
	return worst
}

// bind fills in the fields that derive from the key: the shapes, the sizes and the properties of kmsg's type.
func (a *API) bind(shapes map[int16]shape) {
	req := NewRequest(a.Key)
	if req == nil {
		panic(fmt.Sprintf("protocol: no request type for key %d", a.Key))
	}
	a.structSize = largestStruct(reflect.TypeOf(req).Elem())
	a.lists = listsOf(reflect.TypeOf(req.ResponseKind()).Elem())
	a.firstFlexible = req.MaxVersion() + 1
	for v := int16(0); v <= req.MaxVersion(); v++ {
		if req.SetVersion(v); req.IsFlexible() {
			a.firstFlexible = v
			break
		}
	}
	a.shapes = make([]shape, a.Max+1)
	for v := a.Min; v <= a.Max; v++ {
		s, ok := shapes[v]
		if !ok || s.flexible() != a.flexible(v) {
			panic(fmt.Sprintf("protocol: no matching shape for %s version %d", a.Name, v))
		}
		a.shapes[v] = s
	}
}

// largestStruct returns the size of the largest struct that t holds in a slice or through a pointer, at any depth.
func largestStruct(t reflect.Type) int {
	size := 0
	for i := range t.NumField() {
		f := t.Field(i).Type
		for f.Kind() == reflect.Slice || f.Kind() == reflect.Pointer {
			f = f.Elem()
		}
		if f.Kind() != reflect.Struct || !t.Field(i).IsExported() {
			continue
		}
		size = max(size, int(f.Size()), largestStruct(f))
	}
	return size
}
