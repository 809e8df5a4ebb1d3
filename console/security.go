package console

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

var securityRoutes = routes{
	pages: []*page{
		pageOf(page{pattern: "/security", api: "/security", under: "Security", title: named("Security")}, loadSecurity, showSecurity),
		pageOf(securityPage(aclsPath, named("Security"), describeCluster), loadACLs, showACLs),
		pageOf(securityPage(aclsPath+"/{acl}", named("Edit an ACL"), describeCluster), loadACL, showACL),
		pageOf(securityPage("/security/create-acl", named("Create an ACL"), ""), loadACLOperations, showNewACL),
		pageOf(securityPage(usersPath, named("Security"), describeCluster), loadUsers, showUsers),
		pageOf(securityPage(usersPath+"/{user}", func(v *pageRequest) string { return "User " + v.PathValue("user") }, describeCluster), loadUser, showUser),
		pageOf(securityPage("/security/create-user", named("Create a user"), ""), loadMechanisms, showNewUser),
		pageOf(securityPage(quotasPath, named("Security"), describeClusterConfigs), loadQuotas, showQuotas),
		pageOf(securityPage("/security/quota", quotaTitle, ""), loadQuota, showQuota),
	},
	actions: []*action{
		{aclsPath, "Security", planSaveACLs, alterCluster},
		{aclsPath + "/{acl}", "Security", planSaveACLs, alterCluster},
		{aclsPath + "/{acl}/delete", "Security", planDeleteACL, alterCluster},
		{usersPath, "Security", planCreateUser, alterCluster},
		{usersPath + "/{user}", "Security", planChangePassword, alterCluster},
		{usersPath + "/{user}/delete", "Security", planDeleteUser, alterCluster},
		{quotasPath, "Security", planSaveQuota, alterClusterConfigs},
		{quotasPath + "/delete", "Security", planDeleteQuota, alterClusterConfigs},
	},
}

// securityPage returns a page that lists or edits ACLs, users or quotas.
func securityPage(path string, title func(*pageRequest) string, requires string) page {
	return page{pattern: path, api: path, under: "Security", title: title, requires: requires, ifDenied: securityViews, assets: editorAssets}
}

// securityViews renders the tabs of the security pages.
func securityViews(v *pageRequest) markup.Part {
	return widget.Views(v.URL, "Security", widget.View{Name: "Overview", Address: "/security"}, widget.View{Name: "ACLs", Address: aclsPath},
		widget.View{Name: "Users", Address: usersPath}, widget.View{Name: "Quotas", Address: quotasPath})
}

// security is the data of the security page. Problems lists the parts that could not be loaded, such as the ACLs of a cluster without an authorizer.
type security struct {
	ACLs []admin.ACL `json:"acls"`
	// Grants are the effective permissions that result from the ACLs.
	Grants       rows[grant]         `json:"grants"`
	SuperUsers   []string            `json:"super_users"`
	Users        []admin.User        `json:"users"`
	Quotas       []admin.Quota       `json:"quotas"`
	Certificates []admin.Certificate `json:"certificates"`
	Problems     map[string]string   `json:"problems,omitempty"`

	authorizer *admin.Authorizer
	open       bool // set if the cluster has no authorizer
}

// accessList is the key in Problems for the ACLs, which are unavailable on an unsecured cluster.
const accessList = "access control list"

func loadSecurity(v *pageRequest) (s security, err error) {
	s.Problems = map[string]string{}
	note := func(of, requires string, err error) {
		if isDenied(err) {
			s.Problems[of] = "this part requires " + requires + ": " + err.Error()
		} else if err != nil {
			s.Problems[of] = v.cluster.Explain(v.ctx, err).Error()
		}
	}
	s.ACLs, err = v.cluster.ACLs(v.ctx, admin.ACL{})
	s.open = errors.Is(err, kerr.SecurityDisabled)
	note(accessList, describeCluster, err)
	s.Certificates, err = v.cluster.Certificates(v.ctx)
	note("certificates", describeCluster, err)
	s.authorizer, s.SuperUsers = v.cluster.Authorizer(v.ctx), []string{}
	if s.authorizer != nil {
		s.SuperUsers = append(s.SuperUsers, s.authorizer.SuperUsers...)
	}
	if !isAPIRequest(v.Request) { // Users and quotas have their own HTML pages, and the tables select their own rows.
		return s, nil
	}
	s.Users, err = v.cluster.Users(v.ctx)
	note("users", describeCluster, err)
	s.Quotas, err = v.cluster.Quotas(v.ctx, admin.QuotaEntity{})
	note("quotas", describeClusterConfigs, err)
	s.Grants, err = paginate(v, grantsOf(s.ACLs), grant.searchText)
	evaluateGrants(s.Grants.Items, s.authorizer, s.ACLs)
	return s, err
}

func showSecurity(v *pageRequest, s security) markup.Part {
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
		parts = append(parts, listToolbar(v, "Create an ACL", "/security/create-acl"),
			grantsTables(v.URL.Query(), matching(v, grantsOf(s.ACLs), grant.searchText), s.authorizer, s.ACLs))
	}
	if s.Problems["certificates"] == "" {
		parts = append(parts, certificatesTable(v.paging("certificates"), s.Certificates, time.Now()))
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

func certificatesTable(paging widget.Paging, all []admin.Certificate, now time.Time) markup.Part {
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
