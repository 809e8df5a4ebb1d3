package controller

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// CreateAcls handles a CreateAcls request (key 30, versions 1 to 3). Each ACL succeeds or fails independently. Creating an ACL that already exists
// succeeds and writes no ACL record (AclControlManager.createAcls).
func CreateAcls(in Input, req *kmsg.CreateACLsRequest) (Decision, *kmsg.CreateACLsResponse) {
	res := req.ResponseKind().(*kmsg.CreateACLsResponse)
	denied := authorizeAlterACLs(in)
	var existing map[image.ACL]bool
	var znodes aclZNodes
	var records []record.Message
	var repeated []image.ACL
	for _, c := range req.Creations {
		acl := image.ACL{
			ResourceType: int8(c.ResourceType), ResourceName: c.ResourceName, PatternType: int8(c.ResourcePatternType),
			Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation), PermissionType: int8(c.PermissionType),
		}
		err := denied
		if err == nil {
			err = checkNewACL(acl)
		}
		if err == nil {
			err = checkHost(in.Image.MetadataVersion(), acl.Host)
		}
		if err == nil && existing == nil {
			existing = knownACLs(in.Image)
		}
		if existing[acl] {
			repeated = append(repeated, acl)
		}
		if err == nil && !existing[acl] {
			err = znodes.add(in, &acl)
		}
		if err == nil && !existing[acl] {
			existing[acl] = true
			records = append(records, message(aclRecord(newACLID(in), acl)))
		}
		r := kmsg.NewCreateACLsResponseResult()
		if r.ErrorCode, r.ErrorMessage = report(err); err == nil {
			r.ErrorMessage = new(string) // empty rather than null, as in Apache Kafka
		}
		res.Results = append(res.Results, r)
	}
	return Decision{Records: append(records, mirrorstate.DisownACLs(in.Image, repeated)...), Atomic: true}, res
}

// authorizeAlterACLs returns an error unless the caller has ALTER permission on the cluster and an authorizer is configured to enforce the ACLs.
func authorizeAlterACLs(in Input) *errcode.Error {
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		return err
	}
	if !in.Settings.AuthorizerConfigured {
		return errcode.New(errcode.SecurityDisabled, "No Authorizer is configured.")
	}
	return nil
}

// knownACLs returns the set of all ACLs, with their IDs cleared.
func knownACLs(im *image.Image) map[image.ACL]bool {
	known := make(map[image.ACL]bool, im.ACLCount())
	for a := range im.ACLs() {
		without := *a
		without.ID = kafka.ZeroUUID
		known[without] = true
	}
	return known
}

func newACLID(in Input) kafka.UUID {
	for {
		if id := randomUUID(in.Rand); in.Image.ACL(id) == nil {
			return id
		}
	}
}

func aclRecord(id kafka.UUID, a image.ACL) *record.AccessControlEntryRecord {
	return &record.AccessControlEntryRecord{
		ID: id, ResourceType: a.ResourceType, ResourceName: a.ResourceName, PatternType: a.PatternType,
		Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType,
	}
}

// checkNewACL validates a new ACL, like AclApis and AclControlManager.validateNewAcl.
func checkNewACL(a image.ACL) *errcode.Error {
	switch {
	case a.ResourceType == resourceCluster && a.ResourceName != kafka.ClusterResource:
		return errcode.New(errcode.InvalidRequest, "The only valid name for the CLUSTER resource is %s", kafka.ClusterResource)
	case a.ResourceName == "":
		return errcode.New(errcode.InvalidRequest, "Invalid empty resource name")
	case !concrete(a.ResourceType, describe.MaxACLResource):
		return errcode.New(errcode.InvalidRequest, "Invalid resourceType %s", wildcardName(a.ResourceType))
	case a.PatternType != describe.PatternLiteral && a.PatternType != describe.PatternPrefixed:
		name := wildcardName(a.PatternType)
		if a.PatternType == describe.PatternMatch {
			name = "MATCH"
		}
		return errcode.New(errcode.InvalidRequest, "Invalid patternType %s", name)
	case !concrete(a.Operation, describe.MaxACLOperation):
		return errcode.New(errcode.InvalidRequest, "Invalid operation %s", wildcardName(a.Operation))
	case a.PermissionType != describe.PermissionDeny && a.PermissionType != describe.PermissionAllow:
		return errcode.New(errcode.InvalidRequest, "Invalid permissionType %s", wildcardName(a.PermissionType))
	case !strings.Contains(a.Principal, ":"):
		return errcode.New(errcode.InvalidRequest, "Could not parse principal from `%s` "+
			"(no colon is present separating the principal type from the principal name)", a.Principal)
	}
	return nil
}

// checkHost rejects an empty host and an invalid CIDR range (KIP-1276). It also rejects a valid range if the metadata.version is too old: brokers at
// that version treat the range as a literal that matches no host, so a DENY rule would have no effect. Any other host is accepted without being
// parsed.
func checkHost(level image.MetadataVersion, host string) *errcode.Error {
	switch {
	case host == "":
		return errcode.New(errcode.InvalidRequest, "Host pattern cannot be null or empty")
	case !strings.Contains(host, "/"):
		return nil
	case level.Before(image.MV44IV1):
		return errcode.New(errcode.UnsupportedVersion, "CIDR-based ACL host patterns require metadata version %s or higher.", image.MV44IV1)
	}
	if _, ok := kafka.HostRange(host); !ok {
		return errcode.New(errcode.InvalidRequest, "Invalid CIDR notation '%s': expected a range such as 10.0.0.0/8 or 2001:db8::/32", host)
	}
	return nil
}

// concrete reports whether code is a specific value, that is, neither UNKNOWN nor ANY.
func concrete(code, highest int8) bool { return code > describe.ACLAny && code <= highest }

func wildcardName(code int8) string {
	if code == describe.ACLAny {
		return "ANY"
	}
	return "UNKNOWN"
}

// DeleteAcls handles a DeleteAcls request (key 31, versions 1 to 3). It deletes every ACL that matches one of the filters
// (AclControlManager.deleteAcls). An ACL that matches two filters is reported for both and removed once.
func DeleteAcls(in Input, req *kmsg.DeleteACLsRequest) (Decision, *kmsg.DeleteACLsResponse) {
	res := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	denied := authorizeAlterACLs(in)
	var records []record.Message
	var deleted []image.ACL
	removed := make(map[kafka.UUID]bool)
	for _, requested := range req.Filters {
		r := kmsg.NewDeleteACLsResponseResult()
		r.MatchingACLs = []kmsg.DeleteACLsResponseResultMatchingACL{}
		f := describe.ACLFilter{
			ResourceType: int8(requested.ResourceType), ResourceName: requested.ResourceName, PatternType: int8(requested.ResourcePatternType),
			Principal: requested.Principal, Host: requested.Host, Operation: int8(requested.Operation), PermissionType: int8(requested.PermissionType),
		}
		err := denied
		if err == nil {
			err = f.Check()
		}
		if err == nil {
			for a := range in.Image.ACLs() {
				if !f.Matches(a) {
					continue
				}
				r.MatchingACLs = append(r.MatchingACLs, deletedACL(a))
				if !removed[a.ID] {
					removed[a.ID] = true
					deleted = append(deleted, *a)
					records = append(records, message(&record.RemoveAccessControlEntryRecord{ID: a.ID}))
				}
			}
		}
		r.ErrorCode, r.ErrorMessage = report(err)
		res.Results = append(res.Results, r)
	}
	return Decision{Records: append(records, mirrorstate.DisownACLs(in.Image, deleted)...), Atomic: true}, res
}

func deletedACL(a *image.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	m := kmsg.NewDeleteACLsResponseResultMatchingACL()
	m.ResourceType, m.ResourceName = kmsg.ACLResourceType(a.ResourceType), a.ResourceName
	m.ResourcePatternType = kmsg.ACLResourcePatternType(a.PatternType)
	m.Principal, m.Host = a.Principal, a.Host
	m.Operation, m.PermissionType = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.PermissionType)
	return m
}

// DescribeAcls serves a DescribeAcls request (key 29, versions 1 to 3) from the metadata image.
func DescribeAcls(in Input, req *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	if err := in.Caller.authorizeCluster(opDescribe); err != nil {
		res := req.ResponseKind().(*kmsg.DescribeACLsResponse)
		res.Resources = []kmsg.DescribeACLsResponseResource{}
		res.ErrorCode, res.ErrorMessage = report(err)
		return res
	}
	return describe.ACLs(in.Image, in.Settings.AuthorizerConfigured, req)
}
