package syncer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/rpc"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
	"kvorum/security/link"
)

// aclsPerRequest limits the ACLs in a CreateAcls request.
const aclsPerRequest = 1000

// acls returns the source's ACLs for topics and groups. ok is false if the source does not disclose them, which is a finding.
func (r *remote) acls(ctx context.Context, findings *core.Findings) (acls []core.ACL, ok bool, err error) {
	for _, kind := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup} {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType = kind, kmsg.ACLResourcePatternTypeAny
		req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		body, err := r.doAny(ctx, r.brokers, req)
		resp, _ := body.(*kmsg.DescribeACLsResponse)
		if err == nil {
			err = rpc.Error(resp.ErrorCode, resp.ErrorMessage)
		}
		switch code := errcode.CodeOf(err); {
		case code == errcode.ClusterAuthorizationFailed:
			findings.Add(mirror.MissingPermission, "", "The source does not allow DESCRIBE on the cluster, which is required to copy ACLs. Grant it, or disable "+
				"the copying of ACLs.")
			return nil, false, nil
		case code == errcode.SecurityDisabled, errors.Is(err, link.ErrNoVersion):
			findings.Add(mirror.ACLNotCopied, "", "The source has no authorizer that reports ACLs. Disable the copying of ACLs, and create them in this cluster.")
			return nil, false, nil
		case err != nil:
			return nil, false, fmt.Errorf("read the ACLs of the source: %w", r.cluster.Redact(err))
		}
		for _, resource := range resp.Resources {
			for _, a := range resource.ACLs {
				acls = append(acls, core.ACL{
					Resource: core.Resource{Type: resource.ResourceType, Name: resource.ResourceName},
					Prefixed: resource.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed,
					Rule:     core.Rule{Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType},
				})
			}
		}
	}
	return acls, true, nil
}

func localACLs(im *image.Image) []core.ACL {
	var acls []core.ACL
	for a := range im.ACLs() {
		acls = append(acls, core.ACL{
			Resource: core.Resource{Type: kmsg.ACLResourceType(a.ResourceType), Name: a.ResourceName},
			Prefixed: kmsg.ACLResourcePatternType(a.PatternType) == kmsg.ACLResourcePatternTypePrefixed,
			Rule: core.Rule{
				Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), Permission: kmsg.ACLPermissionType(a.PermissionType),
			},
		})
	}
	return acls
}

// syncACLs copies the ACLs of the given topics, and of the groups that the mirror owns. It deletes the copies that the source has revoked. The order ensures
// that no principal ever has more access than it had at the source before or after a change.
func (p *pass) syncACLs(ctx context.Context, topics []string) error {
	source, ok, err := p.remote.acls(ctx, &p.findings)
	if !ok {
		return err
	}
	v := p.syncer.view()
	var resources []core.Resource
	for _, name := range topics {
		if _, mirroring := v.mirroring(p.name, name); mirroring {
			resources = append(resources, core.Resource{Type: kmsg.ACLResourceTypeTopic, Name: name})
		}
	}
	local := localACLs(v.image)
	groups := p.aclGroups(source, local)
	revoked := setOf(core.RevokedACLs(source, local, p.revocable(v, groups)))
	revoke := func(permission kmsg.ACLPermissionType) error {
		if len(revoked) == 0 {
			return nil
		}
		return p.revokeACLs(ctx, source, groups, permission)
	}
	if err := revoke(kmsg.ACLPermissionTypeAllow); err != nil {
		return err
	}
	remaining := slices.DeleteFunc(slices.Clone(local), func(a core.ACL) bool { return revoked[a] })
	missing, err := p.recordCopiedACLs(ctx, core.PlanACLs(append(resources, groups...), source, remaining, &p.findings), local)
	if err != nil {
		return err
	}
	p.reportAbsentGroups(source, local)
	rejected, err := p.createACLs(ctx, slices.DeleteFunc(slices.Clone(missing), func(a core.ACL) bool { return !a.Denies() }))
	if err == nil && len(rejected) == 0 {
		err = revoke(kmsg.ACLPermissionTypeDeny)
	}
	if err == nil {
		_, err = p.createACLs(ctx, slices.DeleteFunc(missing, func(a core.ACL) bool { return a.Denies() || rejected[a.Resource] }))
	}
	if errcode.CodeOf(err) == errcode.SecurityDisabled {
		p.findings.Add(mirror.ACLNotCopied, "", "This cluster has no authorizer. Set authorizer.class.name on all nodes, or disable the copying of ACLs.")
	} else if err != nil {
		return fmt.Errorf("change the ACLs of this cluster: %w", explainLocal(err))
	}
	return nil
}

// createACLs creates literal ACLs, and returns the resources for which the controller has rejected one.
func (p *pass) createACLs(ctx context.Context, acls []core.ACL) (map[core.Resource]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	rejected := map[core.Resource]bool{}
	for chunk := range slices.Chunk(acls, aclsPerRequest) {
		req := kmsg.NewPtrCreateACLsRequest()
		for _, a := range chunk {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: a.Type, ResourceName: a.Name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
			})
		}
		body, err := p.cfg.Controller(ctx, req)
		if err != nil {
			return nil, err
		}
		results := body.(*kmsg.CreateACLsResponse).Results
		if len(results) != len(chunk) {
			return nil, fmt.Errorf("the controller returned %d results for %d ACLs", len(results), len(chunk))
		}
		for i, a := range chunk {
			err := rpc.Error(results[i].ErrorCode, results[i].ErrorMessage)
			switch code := errcode.CodeOf(err); {
			case code == errcode.SecurityDisabled, code == errcode.ClusterAuthorizationFailed:
				return nil, err
			case err != nil && !rejected[a.Resource]:
				rejected[a.Resource] = true
				p.findings.Add(mirror.ACLNotCopied, a.Topic(), "This cluster's controller rejected the ACL %s on %s: %q", a.Rule, a.Resource, err)
			}
		}
	}
	return rejected, nil
}
