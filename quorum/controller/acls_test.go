package controller

import (
	"testing"

	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// TestACLHostCIDRRanges checks that CIDR hosts require metadata.version 4.4-IV1. Older brokers would not match a range, so a DENY rule with a range would
// have no effect.
func TestACLHostCIDRRanges(t *testing.T) {
	c := newCluster(t, 30)
	acl := newACL(2, "t", 3, "User:a", 3, 2)
	acl.Host = "10.0.0.0/8"
	d, res := c.createACLs(acl)
	wantError(t, "CIDR range", res.Results[0].ErrorCode, res.Results[0].ErrorMessage, errcode.UnsupportedVersion,
		"CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.")
	if len(d.Records) != 0 {
		t.Errorf("got %d records, want none", len(d.Records))
	}
	for host, rejected := range map[string]bool{
		"10.0.0.0/8": false, "2001:db8::/32": false, "10.0.0.1": false, "*": false, "10.0.0/8": true, "a/b": true, "": true,
	} {
		err := checkHost(image.MV44IV1, host)
		if (err != nil) != rejected || rejected && err.Code != errcode.InvalidRequest {
			t.Errorf("host %s at 4.4-IV1: unexpected result %v", host, err)
		}
	}
}
