//go:build processes

package responses

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/integration/kit/peer"
)

// TestKafka44ResponsesMatchApacheKafka covers the requests that changed in Kafka 4.4.
func TestKafka44ResponsesMatchApacheKafka(t *testing.T) {
	scenario{
		properties:  map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:ANONYMOUS"},
		directories: 1, run: (*recorder).kafka44, version: peer.V44, golden: "testdata/apache-4.4.0.txt", differences: map[string]string{
			"CreateAcls with wrong ranges, v3": "kvorum words the errors for invalid CIDR ranges differently",
		},
	}.compare(t)
}

func (a *recorder) kafka44() {
	cluster := a.request(0, func() kmsg.Request { return kmsg.NewPtrDescribeClusterRequest() }).(*kmsg.DescribeClusterResponse).ClusterID
	other := "AAAAAAAAAAAAAAAAAAAAAQ"
	for _, meant := range []struct {
		name    string
		cluster *string
		node    int32
	}{
		{"another node", &cluster, 2}, {"another cluster", &other, 1}, {"a node of no cluster", nil, 1}, {"no node of the cluster", &cluster, -1},
	} {
		a.step("ApiVersions meant for "+meant.name, only(5), func() kmsg.Request {
			return &kmsg.ApiVersionsRequest{ClientSoftwareName: "answers", ClientSoftwareVersion: "1", ClusterID: meant.cluster, NodeID: meant.node}
		})
	}
	create := func(hosts ...string) func() kmsg.Request {
		return func() kmsg.Request {
			req := kmsg.NewPtrCreateACLsRequest()
			for _, host := range hosts {
				req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
					ResourceType: 2, ResourceName: "t", ResourcePatternType: 3, Principal: "User:alice", Host: host, Operation: 3, PermissionType: 2,
				})
			}
			return req
		}
	}
	a.step("CreateAcls with ranges", only(3), create("10.0.0.5/24", "2001:db8::/32", "0.0.0.0/0", "any.text", ""))
	a.step("CreateAcls with wrong ranges", only(3), create("10.0.0/24", "10.0.0.0/33", "a/b"))
	unregister := func(id int32) func() kmsg.Request {
		return func() kmsg.Request { return &kmsg.UnregisterControllerRequest{ControllerID: id} }
	}
	a.step("UnregisterController: itself", only(0), unregister(1))
	a.step("UnregisterController: unknown controller", only(0), unregister(9))
	update := func(feature string, level int16, kind int8) func() kmsg.Request {
		return func() kmsg.Request {
			req := kmsg.NewPtrUpdateFeaturesRequest()
			req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature, MaxVersionLevel: level, UpgradeType: kind}}
			return req
		}
	}
	a.step("UpdateFeatures: too far", only(1, 2), update("metadata.version", 34, 1))
	a.step("UpdateFeatures: back", only(1, 2), update("metadata.version", 32, 2))
	a.step("UpdateFeatures: back by force", only(2), update("metadata.version", 32, 3))
	a.step("UpdateFeatures: as it is", only(1, 2), update("metadata.version", 33, 1))
	a.step("UpdateFeatures: share.version", only(2), update("share.version", 2, 1))
	a.decompressedSize()
}
