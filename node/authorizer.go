package node

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/internal/kafka"
	"kvorum/listener/secure"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/security"
)

// authorizer authorizes requests for both the broker and the controller of this node. It applies StandardAuthorizer's rules to the ACLs of the latest
// image that either role has passed in.
type authorizer struct {
	rules    security.Rules
	latest   atomic.Pointer[imageACLs]
	updateMu sync.Mutex // held while updating latest
}

// imageACLs holds the ACLs of an image, indexed for authorization.
type imageACLs struct {
	image *image.Image
	acls  security.ACLs
}

// newAuthorizer returns nil if authorization is disabled.
func newAuthorizer(node *config.Node) *authorizer {
	if !node.Authorizer {
		return nil
	}
	a := &authorizer{rules: security.NewRules(node.SuperUsers, node.AllowEveryoneIfNoACLFound)}
	a.latest.Store(&imageACLs{image.Empty(), security.NewACLs(slices.Values([]*image.ACL(nil)))})
	return a
}

// warnIfPeersUnauthorized logs a warning at startup if other nodes may be denied access. A node's principal must be in super.users or have an ACL.
// The check assumes that other nodes authenticate the same way as this one.
func warnIfPeersUnauthorized(node *config.Node, logger *slog.Logger) {
	if !node.Authorizer {
		return
	}
	warnOfSuperUserSpelling(node.SuperUsers, logger)
	listeners := slices.Clone(node.Listeners)
	if node.Broker != nil {
		listeners = append(listeners, node.Broker.InterBrokerListener())
	}
	for i := range listeners {
		l := &listeners[i]
		if l.Security == kafka.Plaintext && node.AllowEveryoneIfNoACLFound {
			continue // here, and only here, every client may act as a node (security.Rules)
		}
		if principal := principalAt(node, l); principal != "" && !slices.Contains(node.SuperUsers, principal) {
			logger.Warn("brokers and controllers will be denied access unless their principal is in super.users or an ACL allows CLUSTER_ACTION",
				"listener", l.Name, "principal", principal)
		}
	}
}

// principalAt returns the principal that a node with this node's configs has on listener l, or "" if it cannot be determined in advance.
func principalAt(node *config.Node, l *config.Listener) string {
	switch {
	case l.Security.SASL():
		login, err := jaas.Parse(node.Peers[l.Name]["sasl.jaas.config"])
		if name := login.Options["username"]; err == nil && name != "" {
			return "User:" + name
		}
		return ""
	case l.TLS != nil && l.TLS.ClientAuth != config.NoClientAuth:
		principal, err := secure.Self(l)
		if err != nil { // reported elsewhere, at startup or when a peer connects
			return ""
		}
		return principal.String()
	}
	return protocol.Anonymous.String()
}

// Allowed reports whether the operation in q is allowed as of image im or later. If im is empty because the node has not replayed its log yet, only
// super users are allowed.
func (a *authorizer) Allowed(im *image.Image, q security.Action) bool {
	if im.At().Offset < 0 {
		return a.rules.SuperUser(q.Principal)
	}
	return a.rules.Authorize(a.upTo(im), q).Allowed
}

// AllowedSome reports whether the principal may perform the operation on at least one resource of the type in q.
func (a *authorizer) AllowedSome(im *image.Image, q security.Action) bool {
	if im.At().Offset < 0 {
		return a.rules.SuperUser(q.Principal)
	}
	return a.rules.AuthorizeByResourceType(a.upTo(im), q)
}

// upTo returns the ACLs of im or of a later image. A long-running request passes an old image, and must not be allowed to do what has since been
// denied.
func (a *authorizer) upTo(im *image.Image) security.ACLs {
	if have := a.latest.Load(); im.At().Offset <= have.image.At().Offset {
		return have.acls
	}
	a.updateMu.Lock()
	defer a.updateMu.Unlock()
	have := a.latest.Load()
	if im.At().Offset > have.image.At().Offset {
		have = &imageACLs{im, have.acls.Next(image.Diff(have.image, im).ACLs())}
		a.latest.Store(have)
	}
	return have.acls
}
