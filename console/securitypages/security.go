package securitypages

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/health"
	"kvorum/admin/security"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// Routes holds the security pages and their actions.
var Routes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/security", API: "/security", Under: "Security", Title: web.Named("Security")}, loadSecurity, showSecurity),
		web.PageOf(securityPage(aclsPath, web.Named("Security"), web.DescribeCluster), loadACLs, showACLs),
		web.PageOf(securityPage(aclsPath+"/{acl}", web.Named("Edit an ACL"), web.DescribeCluster), loadACL, showACL),
		web.PageOf(securityPage("/security/create-acl", web.Named("Create an ACL"), ""), loadACLOperations, showNewACL),
		web.PageOf(securityPage(usersPath, web.Named("Security"), web.DescribeCluster), loadUsers, showUsers),
		web.PageOf(securityPage(usersPath+"/{user}", func(v *web.Request) string { return "User " + v.PathValue("user") }, web.DescribeCluster), loadUser, showUser),
		web.PageOf(securityPage("/security/create-user", web.Named("Create a user"), ""), loadMechanisms, showNewUser),
		web.PageOf(securityPage(quotasPath, web.Named("Security"), web.DescribeClusterConfigs), loadQuotas, showQuotas),
		web.PageOf(securityPage("/security/quota", quotaTitle, ""), loadQuota, showQuota),
	},
	Actions: []*web.Action{
		{Path: aclsPath, Under: "Security", Plan: planSaveACLs, Requires: web.AlterCluster},
		{Path: aclsPath + "/{acl}", Under: "Security", Plan: planSaveACLs, Requires: web.AlterCluster},
		{Path: aclsPath + "/{acl}/delete", Under: "Security", Plan: planDeleteACL, Requires: web.AlterCluster},
		{Path: usersPath, Under: "Security", Plan: planCreateUser, Requires: web.AlterCluster},
		{Path: usersPath + "/{user}", Under: "Security", Plan: planChangePassword, Requires: web.AlterCluster},
		{Path: usersPath + "/{user}/delete", Under: "Security", Plan: planDeleteUser, Requires: web.AlterCluster},
		{Path: quotasPath, Under: "Security", Plan: planSaveQuota, Requires: web.AlterClusterConfigs},
		{Path: quotasPath + "/delete", Under: "Security", Plan: planDeleteQuota, Requires: web.AlterClusterConfigs},
	},
}

// securityPage returns a page that lists or edits ACLs, users or quotas.
func securityPage(path string, title func(*web.Request) string, requires string) web.Page {
	return web.Page{Pattern: path, API: path, Under: "Security", Title: title, Requires: requires, IfDenied: securityViews, Assets: web.EditorAssets}
}

// securityViews renders the tabs of the security pages.
func securityViews(v *web.Request) markup.Part {
	return widget.Views(v.URL, "Security", widget.View{Name: "Overview", Address: "/security"}, widget.View{Name: "ACLs", Address: aclsPath},
		widget.View{Name: "Users", Address: usersPath}, widget.View{Name: "Quotas", Address: quotasPath})
}

// overview is the data of the security page. Problems lists the parts that could not be loaded, such as the ACLs of a cluster without an authorizer.
type overview struct {
	ACLs []security.ACL `json:"acls"`
	// Grants are the effective permissions that result from the ACLs.
	Grants       web.Rows[grant]      `json:"grants"`
	SuperUsers   []string             `json:"super_users"`
	Users        []security.User      `json:"users"`
	Quotas       []security.Quota     `json:"quotas"`
	Certificates []health.Certificate `json:"certificates"`
	Problems     map[string]string    `json:"problems,omitempty"`

	authorizer *security.Authorizer
	open       bool // set if the cluster has no authorizer
}

// accessList is the key in Problems for the ACLs, which are unavailable on an unsecured cluster.
const accessList = "access control list"

func loadSecurity(v *web.Request) (s overview, err error) {
	s.Problems = map[string]string{}
	note := func(of, requires string, err error) {
		if web.IsDenied(err) {
			s.Problems[of] = "this part requires " + requires + ": " + err.Error()
		} else if err != nil {
			s.Problems[of] = v.Cluster.Explain(v.Ctx, err).Error()
		}
	}
	s.ACLs, err = security.ACLs(v.Ctx, v.Cluster, security.ACL{})
	s.open = errors.Is(err, kerr.SecurityDisabled)
	note(accessList, web.DescribeCluster, err)
	s.Certificates, err = health.Certificates(v.Ctx, v.Cluster)
	note("certificates", web.DescribeCluster, err)
	s.authorizer, s.SuperUsers = security.DescribeAuthorizer(v.Ctx, v.Cluster), []string{}
	if s.authorizer != nil {
		s.SuperUsers = append(s.SuperUsers, s.authorizer.SuperUsers...)
	}
	if !web.IsAPIRequest(v.Request) { // Users and quotas have their own HTML pages, and the tables select their own rows.
		return s, nil
	}
	s.Users, err = security.Users(v.Ctx, v.Cluster)
	note("users", web.DescribeCluster, err)
	s.Quotas, err = security.Quotas(v.Ctx, v.Cluster, security.QuotaEntity{})
	note("quotas", web.DescribeClusterConfigs, err)
	s.Grants, err = web.Paginate(v, grantsOf(s.ACLs), grant.searchText)
	evaluateGrants(s.Grants.Items, s.authorizer, s.ACLs)
	return s, err
}

func showSecurity(v *web.Request, s overview) markup.Part {
	parts := markup.Parts{securityViews(v)}
	for _, of := range slices.Sorted(maps.Keys(s.Problems)) {
		if !s.open || of != accessList {
			parts = append(parts, widget.Notice("Could not load "+of+": "+s.Problems[of]))
		}
	}
	if len(s.SuperUsers) > 0 {
		parts = append(parts, markup.El("p", markup.El("strong", markup.Text("Super users: ")), markup.Text(strings.Join(s.SuperUsers, ", "))))
	}
	// A part that failed to load has no table, because an empty table would claim that nothing exists.
	if s.open {
		parts = append(parts, unsecuredState())
	} else if s.Problems[accessList] == "" {
		parts = append(parts, web.ListToolbar(v, "Create an ACL", "/security/create-acl"),
			grantsTables(v.URL.Query(), web.Matching(v, grantsOf(s.ACLs), grant.searchText), s.authorizer, s.ACLs))
	}
	if s.Problems["certificates"] == "" {
		parts = append(parts, certificatesTable(v.Paging("certificates"), s.Certificates, time.Now()))
	}
	if len(s.Certificates) > 0 {
		parts = append(parts, widget.Notice("Nodes that do not respond are not listed."))
	}
	return parts
}

func unsecuredState() markup.Part {
	return widget.State(widget.Badge("warn", "unsecured"), widget.Prose("The cluster has no authorizer, so all operations are allowed. "+
		"To enable one, set `authorizer.class.name` in `server.properties` on all nodes."))
}

// expiryWarning is the remaining validity below which a certificate is highlighted.
const expiryWarning = 30 * 24 * time.Hour

func certificatesTable(paging widget.Paging, all []health.Certificate, now time.Time) markup.Part {
	var lines [][]markup.Part
	for _, c := range all {
		kind, left := "good", c.Ends.Sub(now)
		if left < expiryWarning {
			kind = "bad"
		}
		text := "expired"
		switch days := int(left.Hours() / 24); {
		case days > 1:
			text = strconv.Itoa(days) + " days left"
		case left > 0:
			text = "expires within 2 days"
		}
		lines = append(lines, []markup.Part{markup.Number(c.Node), widget.Badge(kind, text), markup.Text(c.Ends.UTC().Format(time.DateOnly)),
			markup.Text(c.Address)})
	}
	return paging.Table("Node certificates", "The nodes present no certificates to this console.",
		widget.TextColumns("Node", "State", "Expires", "Address"), lines)
}
