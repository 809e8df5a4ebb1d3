package console

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"embed"
	"encoding/hex"
	"net/http"
	"strings"
	"time"

	"kvorum/admin"
	"kvorum/admin/health"
	"kvorum/config"
	"kvorum/console/laghistory"
	"kvorum/console/web"
	"kvorum/internal/bounded/httplimit"
	"kvorum/security/login"
	"kvorum/security/oidc"
)

const (
	// maxConcurrentLoads limits how many pages load concurrently. Each load holds broker connections, and an open browser tab triggers one every few
	// seconds. One user can run maxUserLoads of them. Logins have separate slots with the same limits, counted by address.
	maxConcurrentLoads, maxUserLoads = 16, 12
	// pageTimeout limits the time to load one page. Requests to a hung broker time out sooner (admin.Access.Timeout).
	pageTimeout = 20 * time.Second
	// cookieSeconds is the lifetime of the session cookie, about a working day.
	cookieSeconds = 12 * 60 * 60
)

// Options configures a Console.
type Options struct {
	Access admin.Access
	// ClusterName names the cluster in the header of every page. If it is empty, the header shows the cluster ID.
	ClusterName string
	// Brokers returns the current broker addresses for each request. If it is nil, the addresses in Access are used.
	Brokers func() []string
	// ControllerSecurity holds the security settings for connecting to the controllers, which serve the metadata history. The brokers supply the
	// controllers' addresses.
	ControllerSecurity *login.Settings
	// Controllers lists controller addresses. It is required while the brokers are in ZooKeeper mode, because they cannot supply the addresses then.
	Controllers []string
	// AsNode specifies that ControllerSecurity holds a node's credentials. They are used only for logged-in users with the CLUSTER_ACTION permission.
	AsNode bool
	// SeparateControllerConfig specifies that the operator configured ControllerSecurity for the controllers alone. If Login is set, its credentials are used
	// for users with the CLUSTER_ACTION permission, because a controller listener often does not accept the users' own.
	SeparateControllerConfig bool
	// PublicURL is the console's URL at a reverse proxy, if there is one.
	PublicURL config.PublicURL
	// Login lists the SASL mechanisms that users can log in with: those in login.Passwords, and OAUTHBEARER. If it is empty, any holder of the console's
	// token has the permissions of Access.
	Login []string
	// OAuth is the provider for browser logins with OAUTHBEARER. If it is nil, only API clients that already have a token can use that mechanism.
	OAuth *oidc.Provider
	// AllowAnonymous allows access without a login or token, for a cluster that allows all operations to all clients. AllowedHosts lists the host names that
	// browsers may use in that case.
	AllowAnonymous bool
	AllowedHosts   []string
	// Watcher is the access that Watch uses if Login is set. If it is nil, such a console collects no samples.
	Watcher *admin.Access
	// WatcherName is the principal of Watcher.
	WatcherName string
	// CertPrincipal returns the principal of the request's client certificate, or "" if there is none. Certificate login requires Watcher to be a super
	// user, because it creates delegation tokens for that principal. If CertPrincipal is nil, certificate login is disabled.
	CertPrincipal func(*http.Request) (string, error)
	// Served returns the request statistics of the node that hosts the console. It is nil for a standalone console.
	Served func() Served
	// AllowChanges allows users to make changes, subject to the cluster's authorization.
	AllowChanges bool
	// Remedies adds instructions for applying the remedies to the findings. If it is nil, findings are shown unchanged.
	Remedies func([]health.Finding)
}

// Console is the HTTP handler of the web UI and its API.
type Console struct {
	options      Options
	token        string
	cookie       string // cookie name; unique per console, because cookies are not scoped by port
	sessions     sessions
	identity     clusterIdentity
	livePages    *livePages
	followers    *httplimit.Table
	loadSlots    *httplimit.Semaphore
	loginSlots   *httplimit.Semaphore
	chartHistory chartHistory
	lagHistory   *laghistory.History
	viewed       chan struct{}        // capacity 1; signals a page view to Watch
	logReadSlots *httplimit.Semaphore // for reads of the metadata log
	mux          *http.ServeMux

	recordStreams streamSlots // the running record searches, live tails and downloads
}

//go:embed assets
var assets embed.FS

// New returns a console with a new random access token.
func New(o Options) *Console {
	userLoads, userLogReaders := maxUserLoads, 1
	if len(o.Login) == 0 && !o.AllowAnonymous { // The holder of the token is the only user.
		userLoads, userLogReaders = maxConcurrentLoads, maxLogReaders
	}
	c := &Console{options: o, token: rand.Text(), followers: httplimit.NewTable(maxFollowers), loadSlots: httplimit.NewSemaphore(maxConcurrentLoads, userLoads),
		loginSlots: httplimit.NewSemaphore(maxConcurrentLoads, maxUserLoads), logReadSlots: httplimit.NewSemaphore(maxLogReaders, userLogReaders),
		mux: http.NewServeMux(), lagHistory: laghistory.New(lagHistoryLimits),
		viewed: make(chan struct{}, 1), sessions: sessions{byName: map[string]*session{}}, livePages: newLivePages()}
	sum := sha256.Sum256([]byte(c.token))
	c.cookie = "kvorum-" + hex.EncodeToString(sum[:4])
	files := http.FileServerFS(assets)
	c.mux.HandleFunc("GET /assets/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "max-age=3600")
		files.ServeHTTP(w, r)
	})
	for _, p := range pages {
		c.mux.HandleFunc("GET "+p.Pattern, c.html(p))
		if p.API != "" {
			c.mux.HandleFunc("GET /api/v1"+p.API, c.json(p))
		}
	}
	for _, a := range actions {
		c.mux.HandleFunc("POST "+a.Path, c.act(a))
		c.mux.HandleFunc("POST /api/v1"+a.Path, c.act(a))
	}
	for _, h := range recordHandlers {
		c.mux.HandleFunc(h.pattern, func(w http.ResponseWriter, r *http.Request) { h.serve(c, w, r) })
	}
	c.mux.HandleFunc("POST "+logoutPath, c.logout)
	for _, path := range []string{loginPath, certificatePath} { // Reached by a tab that reloads after submitting a login form.
		c.mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) { c.redirect(w, r, returnPage(r)) })
	}
	c.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		c.fail(w, r, http.StatusNotFound, "Page not found.")
	})
	return c
}

// Token returns the console's access token. A browser passes it once as ?token=, and an API client sends it as a bearer token.
func (c *Console) Token() string { return c.token }

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src data:; "+
		"form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	// On plain HTTP, browsers send no Sec-Fetch-Site, so checkOrigin depends on the Origin header. With no-referrer, that header would be "null".
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	c.stripPrefix(w, r, c.authenticateAndServe)
}

// authenticateAndServe serves a request in the console's authentication mode. In token mode it rejects requests without the token, because every local process
// and every page open in a browser can reach a loopback port.
func (c *Console) authenticateAndServe(w http.ResponseWriter, r *http.Request) {
	switch {
	case len(c.options.Login) > 0:
		c.serveUsers(w, r)
		return
	case c.options.AllowAnonymous:
		c.serveAnonymous(w, r)
		return
	}
	if given := r.URL.Query().Get("token"); given != "" && r.Method == http.MethodGet && c.validToken(given) {
		c.setCookie(w, r, given, cookieSeconds)
		c.redirect(w, r, "/") // Remove the token from the URL and the browser history.
		return
	}
	sess := c.authenticateToken(r)
	if sess == nil && !strings.HasPrefix(r.URL.Path, "/assets/") {
		c.fail(w, r, http.StatusForbidden, "This browser has no valid access token. Open the URL that `kvorum console` printed at startup.")
		return
	}
	c.serve(w, r, sess)
}

// serve handles a request for a session. sess is nil only for requests for assets.
func (c *Console) serve(w http.ResponseWriter, r *http.Request, sess *session) {
	r = r.WithContext(sess.in(r.Context()))
	if sess != nil {
		c.markViewed()
		httplimit.Charge(r.Context(), ownerOf(r))
	}
	c.mux.ServeHTTP(w, r)
}

// markViewed notifies Watch that the console is in use.
func (c *Console) markViewed() {
	select {
	case c.viewed <- struct{}{}:
	default:
	}
}

// setCookie sets the session cookie.
func (c *Console) setCookie(w http.ResponseWriter, r *http.Request, value string, seconds int) {
	cookie := c.newCookie(r, "")
	cookie.Value, cookie.MaxAge = value, seconds
	http.SetCookie(w, &cookie)
}

// noticeCookie is the suffix of the cookie that tells the next page which change was applied.
const noticeCookie = "-notice"

// newCookie returns a cookie without a value, whose name is the session cookie's name followed by suffix.
func (c *Console) newCookie(r *http.Request, suffix string) http.Cookie {
	return http.Cookie{Name: c.cookie + suffix, Path: c.publicPath("/"), HttpOnly: true, Secure: c.browserUsesTLS(r), SameSite: http.SameSiteStrictMode}
}

// authenticateToken returns the session for a request that has the console's token, or nil.
func (c *Console) authenticateToken(r *http.Request) *session {
	given, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !ok {
		if cookie, err := r.Cookie(c.cookie); err == nil {
			given = cookie.Value
		}
	}
	if !c.validToken(given) {
		return nil
	}
	return c.tokenSession()
}

// tokenSession returns the session shared by all holders of the console's token.
func (c *Console) tokenSession() *session {
	return &session{secret: c.token, access: c.options.Access, controllers: c.options.ControllerSecurity}
}

func (c *Console) validToken(token string) bool {
	return subtle.ConstantTimeCompare([]byte(token), []byte(c.token)) == 1
}

// withCurrentBrokers returns a with the cluster's current broker addresses.
func (c *Console) withCurrentBrokers(a admin.Access) admin.Access {
	if c.options.Brokers != nil {
		a.Brokers = c.options.Brokers()
	}
	return a
}

type consoleKey struct{}

// consoleOf returns the console that serves a request, for the pages that use its options or its samples.
func consoleOf(v *web.Request) *Console { return v.Ctx.Value(consoleKey{}).(*Console) }

// withCluster connects to the cluster with the credentials of the request's session and calls do.
func (c *Console) withCluster(r *http.Request, do func(*web.Request) error) (v *web.Request, err error) {
	deadline := time.Now().Add(pageTimeout)
	waiting, cancel := context.WithDeadline(r.Context(), deadline)
	defer cancel()
	// A client disconnect must not leave a change half applied. It does end the wait for a slot, which frees the form's memory.
	if r.Method == http.MethodPost {
		r = r.WithContext(context.WithoutCancel(r.Context()))
	}
	err = c.loadSlots.Do(waiting, ownerOf(r), func() (err error) {
		v, err = c.connect(r, deadline, do)
		return err
	})
	return v, err
}

// connect is the part of withCluster that holds a slot.
func (c *Console) connect(r *http.Request, deadline time.Time, do func(*web.Request) error) (*web.Request, error) {
	ctx, cancel := context.WithDeadline(r.Context(), deadline)
	defer cancel()
	sess := sessionOf(ctx)
	v := &web.Request{Request: r, Ctx: context.WithValue(ctx, consoleKey{}, c), Access: c.withCurrentBrokers(sess.access), Principal: sess.principal(),
		AllowChanges: c.options.AllowChanges, FormToken: sess.formToken()}
	var err error
	if v.Cluster, err = admin.Connect(ctx, v.Access); err != nil {
		c.connectFailed(sess, err)
		return v, err
	}
	defer v.Cluster.Close()
	return v, v.Cluster.Explain(ctx, do(v))
}

// load fetches the data of a page from the cluster.
func (c *Console) load(r *http.Request, p *web.Page) (v *web.Request, data any, err error) {
	v, err = c.withCluster(r, func(v *web.Request) error {
		data, err = p.Load(v)
		return err
	})
	return v, data, explainDenial(r, "page", p.Requires, err)
}
