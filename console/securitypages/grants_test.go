package securitypages

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/health"
	"kvorum/admin/security"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

func TestGrantsMatchBrokerAuthorization(t *testing.T) {
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	entry := func(name string, pattern kmsg.ACLResourcePatternType, o kmsg.ACLOperation, p kmsg.ACLPermissionType) security.ACL {
		on := security.ACLResource{Type: kmsg.ACLResourceTypeTopic, Name: name, Pattern: pattern}
		return security.ACL{ACLResource: on, Principal: "User:anna", Host: "*", Operation: o, Permission: p}
	}
	entries := []security.ACL{
		entry("orders", literal, kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow),
		entry("orders", literal, kmsg.ACLOperationWrite, kmsg.ACLPermissionTypeDeny),
		entry("ord", prefixed, kmsg.ACLOperationAll, kmsg.ACLPermissionTypeAllow),
	}
	all := grantsOf(entries)
	if len(all) != 2 {
		t.Fatalf("%+v", all)
	}
	for i := range all {
		g := &all[i]
		g.evaluate(nil, entries)
		denied := g.Name == "orders"
		if !slices.Contains(g.Allowed, kmsg.ACLOperationDescribe) || slices.Contains(g.Denied, kmsg.ACLOperationWrite) != denied {
			t.Errorf("%+v", g)
		}
	}
	if page := string(markup.Inner("", grantsTables(nil, all, nil, entries))); strings.Count(page, ">denied<") != 1 || !strings.Contains(page, "topic:ord*") {
		t.Errorf("%s", page)
	}
}

func TestExpiringCertificatesAreHighlighted(t *testing.T) {
	now := time.UnixMilli(0)
	var all []health.Certificate
	for _, left := range []time.Duration{90 * 24 * time.Hour, 24 * time.Hour, -time.Hour} {
		all = append(all, health.Certificate{Ends: now.Add(left)})
	}
	page := string(markup.Inner("", certificatesTable(widget.Paging{}, all, now)))
	for _, want := range []string{`good">90 days left`, `bad">expires within 2 days`, `bad">expired`} {
		if !strings.Contains(page, want) {
			t.Errorf("%s not found in %s", want, page)
		}
	}
}
