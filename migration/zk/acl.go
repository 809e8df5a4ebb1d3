package zk

import (
	client "github.com/go-zookeeper/zk"

	"kvorum/migration/znode"
)

// createRequest returns the request that creates a znode.
func (z *Client) createRequest(path string, data []byte) *client.CreateRequest {
	return &client.CreateRequest{Path: z.path(path), Data: data, Acl: z.acl(path)}
}

// acl returns the ACL for a new znode, as brokers choose it (ZkData.defaultAcls). By default the znode is unrestricted. With Security.SetACL, only
// this session's principal may modify it, and anyone may read it unless it holds secrets. The ACL of an existing znode is never changed.
func (z *Client) acl(path string) []client.ACL {
	if !z.setACL {
		return client.WorldACL(client.PermAll)
	}
	acl := client.AuthACL(client.PermAll)
	if !znode.Sensitive(path) {
		acl = append(acl, client.WorldACL(client.PermRead)...)
	}
	return acl
}
