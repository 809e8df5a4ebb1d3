package console

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// stripPrefix removes the public URL's path prefix, so that routes and pages are independent of it. A path without the prefix is served unchanged, for
// proxies that strip the prefix and for scripts that connect directly.
func (c *Console) stripPrefix(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	switch prefix := c.options.PublicURL.Prefix; {
	case prefix != "" && r.URL.Path == prefix:
		c.redirect(w, r, (&url.URL{Path: "/", RawQuery: r.URL.RawQuery}).String())
	case strings.HasPrefix(r.URL.Path, prefix+"/"):
		http.StripPrefix(prefix, next).ServeHTTP(w, r)
	default:
		next(w, r)
	}
}

// publicPath returns the path at which browsers request a route.
func (c *Console) publicPath(route string) string { return c.options.PublicURL.Prefix + route }

// redirect sends the browser to a route of the console.
func (c *Console) redirect(w http.ResponseWriter, r *http.Request, route string) {
	http.Redirect(w, r, c.publicPath(route), http.StatusSeeOther)
}

// origin returns the scheme and host of the console as the browser sees them. Without a public URL, it trusts the X-Forwarded headers only from a proxy on
// this host. The result must not be used for access checks, because a script in a browser on this host can set those headers too.
func (c *Console) origin(r *http.Request) string {
	if public := c.options.PublicURL.Origin; public != "" {
		return public
	}
	host, https := r.Host, r.TLS != nil
	if fromLoopback(r) {
		host, https = cmp.Or(forwarded(r, "Host"), host), https || forwarded(r, "Proto") == "https"
	}
	if https {
		return "https://" + host
	}
	return "http://" + host
}

// browserUsesTLS reports whether cookies must have the Secure attribute.
func (c *Console) browserUsesTLS(r *http.Request) bool {
	return strings.HasPrefix(c.origin(r), "https:")
}

// isSecureTransport reports whether users may send credentials on a connection. It must use TLS, or come from loopback or from the TLS proxy that the operator
// has declared with the public URL. The check protects users from mistakes: a client that forges the header exposes only its own credentials.
func (c *Console) isSecureTransport(r *http.Request) bool {
	return r.TLS != nil || fromLoopback(r) || c.options.PublicURL.HTTPS() && forwarded(r, "Proto") == "https"
}

// throughProxy reports whether the declared proxy has terminated the browser's connection. A client certificate then identifies the proxy, and must not
// log in everyone who can reach the proxy.
func (c *Console) throughProxy(r *http.Request) bool {
	return c.options.PublicURL.Origin != "" && cmp.Or(forwarded(r, "Proto"), forwarded(r, "For"), forwarded(r, "Host"), r.Header.Get("Forwarded")) != ""
}

// checkOrigin rejects a form that another site made the browser submit. The public origin is accepted explicitly, because a proxy may rewrite the Host header.
func (c *Console) checkOrigin(r *http.Request) error {
	if public := c.options.PublicURL.Origin; public != "" && r.Header.Get("Origin") == public {
		return nil
	}
	return http.NewCrossOriginProtection().Check(r)
}

// forwarded returns the value of an X-Forwarded header that the proxy nearest to the browser set.
func forwarded(r *http.Request, name string) string {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-"+name), ",")
	return strings.ToLower(strings.TrimSpace(first))
}

// maxClientIDBytes is the length at which a broker truncates a client ID in its audit log.
const maxClientIDBytes = 128

// loginClientID returns the Kafka client ID for a login, which reports the browser's address to the audit log. Brokers treat it as text, so ACLs and limits
// still apply to the address of the console's own connection. The HTTP peer always comes first, because a client can forge X-Forwarded-For. Each proxy
// appends to that header, so its last addresses are the most reliable, and the first ones are omitted if they do not fit.
func (c *Console) loginClientID(r *http.Request) string {
	const label = " forwarded-for="
	id := "kvorum-console peer=" + addressOf(r.RemoteAddr).String()
	if !fromLoopback(r) && c.options.PublicURL.Origin == "" {
		return id
	}
	chain := ""
	for _, hop := range slices.Backward(strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")) {
		address := addressOf(strings.TrimSpace(hop))
		if !address.IsValid() || len(id+label+address.String()+chain) > maxClientIDBytes {
			break
		}
		chain = "," + address.String() + chain
	}
	if chain == "" {
		return id
	}
	return id + label + chain[1:]
}

// addressOf parses an IP address with an optional port, and returns the zero address for other text. It drops the zone, which can be any text.
func addressOf(text string) netip.Addr {
	address, err := netip.ParseAddr(text)
	if err != nil {
		withPort, _ := netip.ParseAddrPort(text)
		address = withPort.Addr()
	}
	return address.Unmap().WithZone("")
}

func fromLoopback(r *http.Request) bool { return addressOf(r.RemoteAddr).IsLoopback() }
