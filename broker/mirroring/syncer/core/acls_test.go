package core

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/protocol/mirror"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestPlanACLs(t *testing.T) {
	topic := func(name string) Resource { return Resource{kmsg.ACLResourceTypeTopic, name} }
	group := func(name string) Resource { return Resource{kmsg.ACLResourceTypeGroup, name} }
	read := Rule{"User:app", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow}
	literal := []ACL{{topic("orders"), false, read}}
	for name, c := range map[string]struct {
		source, destination, want []ACL
		findings                  string
	}{
		"literal":                  {literal, nil, literal, "[]"},
		"prefix and wildcard":      {[]ACL{{topic("ord"), true, read}, {topic("*"), false, read}}, nil, literal, "[]"},
		"other resources":          {[]ACL{{topic("orders2"), true, read}, {topic("ord"), false, read}, {group("orders"), false, read}}, nil, nil, "[]"},
		"already copied":           {literal, literal, nil, "[]"},
		"covered by a wildcard":    {literal, []ACL{{topic("*"), false, read}}, nil, "[]"},
		"revoked":                  {nil, literal, nil, "[acl-not-at-source]"},
		"a local prefix":           {nil, []ACL{{topic("ord"), true, read}}, nil, "[]"},
		"a promotion's DENY":       {[]ACL{{topic("orders"), false, denyWrites}}, nil, nil, "[]"},
		"a prefixed DENY":          {[]ACL{{topic("ord"), true, denyWrites}, literal[0]}, nil, literal, "[acl-not-copied]"},
		"a wildcard DENY":          {[]ACL{{topic("*"), false, denyWrites}}, nil, nil, "[acl-not-copied]"},
		"a DENY on both sides":     {[]ACL{{topic("*"), false, denyWrites}}, []ACL{{topic("ord"), true, denyWrites}}, nil, "[]"},
		"a DENY before a reversal": {nil, []ACL{{topic("orders"), false, denyWrites}}, nil, "[]"},
		"a group named *":          {[]ACL{{group("*"), false, read}}, nil, nil, "[]"},
	} {
		findings := &Findings{}
		equal(t, name, PlanACLs([]Resource{topic("orders"), group("*")}, c.source, c.destination, findings), fmt.Sprint(c.want))
		equal(t, name, kinds(findings), c.findings)
	}
}

func TestPlanACLsCopiesAllOrNoneOfAResource(t *testing.T) {
	var source []ACL
	for i := range mirror.MaxCopiedACLs {
		source = append(source, ACL{Resource: Resource{kmsg.ACLResourceTypeTopic, "*"}, Rule: Rule{Principal: fmt.Sprint("User:", i)}})
	}
	findings := &Findings{}
	var topics []Resource
	for i := range MaxACLs/len(source) + 1 {
		topics = append(topics, Resource{kmsg.ACLResourceTypeTopic, fmt.Sprint(i)})
	}
	equal(t, "ACLs", len(PlanACLs(topics, source, nil, findings)), fmt.Sprint((len(topics)-1)*len(source)))
	equal(t, "findings", kinds(findings), "[acl-not-copied]")
}

func TestWildcardACLsAreNotAmplified(t *testing.T) {
	rule := Rule{strings.Repeat("u", 32_000), "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow}
	all := ACL{Resource{kmsg.ACLResourceTypeTopic, "*"}, false, rule}
	if got := len(indexACLs([]ACL{all, all, all}).literal[all.Resource]); got != 1 {
		t.Errorf("the index has %d copies of one rule", got)
	}
	var topics []Resource
	for i := range 3000 {
		topics = append(topics, Resource{kmsg.ACLResourceTypeTopic, fmt.Sprint(i)})
	}
	var findings Findings
	if got := len(PlanACLs(topics, []ACL{all}, nil, &findings)); got < 2000 || got*len(rule.Principal) > maxACLBytes || len(findings.List()) != 1 {
		t.Errorf("got %d ACLs and the findings %v", got, findings.List())
	}
}

func TestRevokedACLs(t *testing.T) {
	acl := func(name string, prefixed bool, principal string, permission kmsg.ACLPermissionType) ACL {
		return ACL{Resource{kmsg.ACLResourceTypeTopic, name}, prefixed, Rule{principal, "*", kmsg.ACLOperationRead, permission}}
	}
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	app, denied, local := acl("orders", false, "User:app", allow), acl("orders", false, "User:bob", deny), acl("orders", false, "User:*", allow)
	for name, c := range map[string]struct{ source, destination, want []ACL }{
		"still at the source":           {[]ACL{app}, []ACL{app}, nil},
		"replaced by a prefix":          {[]ACL{acl("ord", true, "User:app", allow)}, []ACL{app}, nil},
		"revoked":                       {nil, []ACL{app, denied}, []ACL{app, denied}},
		"an operator's ACL":             {nil, []ACL{local}, nil},
		"a DENY that limits such ACLs":  {nil, []ACL{local, denied}, nil},
		"a DENY that limits a prefix":   {nil, []ACL{acl("ord", true, "User:*", allow), denied}, nil},
		"a DENY that the source lifted": {[]ACL{local}, []ACL{local, denied}, []ACL{denied}},
	} {
		equal(t, name, RevokedACLs(c.source, c.destination, func(a ACL) bool { return a == app || a == denied }), fmt.Sprint(c.want))
	}
}

func TestNoAllowACLIsCopiedWhoseRevocationCannotBeFollowed(t *testing.T) {
	orders := Resource{kmsg.ACLResourceTypeTopic, "orders"}
	source := []ACL{{Resource: orders, Rule: Rule{"User:bob", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeDeny}}}
	for i := range mirror.MaxCopiedACLs {
		source = append(source, ACL{Resource: orders, Rule: Rule{fmt.Sprint("User:", i), "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow}})
	}
	findings := &Findings{}
	equal(t, "planned", PlanACLs([]Resource{orders}, source, nil, findings), fmt.Sprint(source[:1]))
	equal(t, "findings", kinds(findings), "[acl-not-copied]")
}
