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
	},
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

	open bool // set if the cluster has no authorizer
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
	s.Users, err = v.cluster.Users(v.ctx)
	note("users", describeCluster, err)
	s.Quotas, err = v.cluster.Quotas(v.ctx, admin.QuotaEntity{})
	note("quotas", "the DESCRIBE_CONFIGS permission on the cluster", err)
	s.Certificates, err = v.cluster.Certificates(v.ctx)
	note("certificates", describeCluster, err)
	authorizer := v.cluster.Authorizer(v.ctx)
	s.SuperUsers = []string{}
	if authorizer != nil {
		s.SuperUsers = append(s.SuperUsers, authorizer.SuperUsers...)
	}
	s.Grants, err = paginate(v, grantsOf(s.ACLs), func(g grant) string { return g.Principal + " " + g.String() })
	for i := range s.Grants.Items { // Evaluate only the visible rows, because each one scans all ACLs.
		s.Grants.Items[i].evaluate(authorizer, s.ACLs)
	}
	return s, err
}

func showSecurity(v *pageRequest, s security) markup.Part {
	var problems markup.Parts
	for _, of := range slices.Sorted(maps.Keys(s.Problems)) {
		if s.open && of == accessList {
			continue
		}
		problems = append(problems, markup.El("p", markup.Class("quiet"), markup.Text("Could not load "+of+": "+s.Problems[of])))
	}
	var userLines, quotaLines [][]markup.Part
	for _, u := range s.Users {
		var by []string
		for _, c := range u.Credentials {
			by = append(by, c.Mechanism)
		}
		userLines = append(userLines, []markup.Part{markup.Text(u.Name), markup.Text(strings.Join(by, ", "))})
	}
	for _, q := range s.Quotas {
		var limits []string
		for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
			limits = append(limits, limitText(key, q.Limits[key]))
		}
		quotaLines = append(quotaLines, []markup.Part{markup.Text(q.String()), markup.Text(strings.Join(limits, ", "))})
	}
	if len(s.SuperUsers) > 0 {
		problems = append(problems, markup.El("p", markup.El("strong", markup.Text("Super users: ")), markup.Text(strings.Join(s.SuperUsers, ", "))))
	}
	loaded := func(of string, part markup.Part) markup.Part { // An empty table would claim that nothing exists.
		if s.Problems[of] != "" {
			return nil
		}
		return part
	}
	return markup.Parts{problems, showGrants(v, &s),
		loaded("users", widget.Table("SCRAM users", "No SCRAM users.", widget.TextColumns("User", "Mechanisms"), userLines)),
		loaded("quotas", widget.Table("Quotas", "No quotas.", widget.TextColumns("Entity", "Limits"), quotaLines)),
		loaded("certificates", certificatesTable(s.Certificates, time.Now()))}
}

func showGrants(v *pageRequest, s *security) markup.Part {
	if s.open {
		return widget.State(widget.Badge("warn", "unsecured"),
			widget.Prose("The cluster has no authorizer, so all operations are allowed. To enable one, set `authorizer.class.name` in `server.properties` on all nodes."))
	}
	if s.Problems[accessList] != "" {
		return nil
	}
	return markup.Parts{pagination(v, s.Grants, "/security"), grantsTables(s.Grants.Items)}
}

// limitText formats a quota limit for display.
func limitText(key string, value float64) string {
	number := strconv.FormatFloat(value, 'f', -1, 64)
	switch key {
	case "producer_byte_rate":
		return "produce " + widget.Size(int64(value)).String() + "/s"
	case "consumer_byte_rate":
		return "fetch " + widget.Size(int64(value)).String() + "/s"
	case "request_percentage":
		return number + "% of a thread's time"
	case "controller_mutation_rate":
		return number + " partition mutations/s"
	case "connection_creation_rate":
		return number + " connections/s"
	}
	return key + "=" + number
}

// expiryWarning is the remaining validity below which a certificate is highlighted.
const expiryWarning = 30 * 24 * time.Hour

func certificatesTable(all []admin.Certificate, now time.Time) markup.Part {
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
		lines = append(lines, []markup.Part{markup.Number(c.Node), widget.Badge(kind, text), markup.Text(c.Ends.UTC().Format(time.DateOnly)), markup.Text(c.Address)})
	}
	return widget.Table("Node certificates", "The nodes present no certificates to this console.", widget.TextColumns("Node", "State", "Expires", "Address"), lines)
}
