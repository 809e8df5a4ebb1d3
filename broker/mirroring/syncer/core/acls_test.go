package core

import (
	"fmt"
	"strings"
	"testing"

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
	for i := range MaxACLs/2 + 1 {
		source = append(source, ACL{Resource: Resource{kmsg.ACLResourceTypeTopic, "*"}, Rule: Rule{Principal: fmt.Sprint("User:", i)}})
	}
	findings := &Findings{}
	planned := PlanACLs([]Resource{{kmsg.ACLResourceTypeTopic, "a"}, {kmsg.ACLResourceTypeTopic, "b"}}, source, nil, findings)
	equal(t, "ACLs", len(planned), fmt.Sprint(len(source)))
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
