package describe

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// The endpoint types of DescribeCluster (EndpointType, KIP-919).
const (
	EndpointBrokers     int8 = 1
	EndpointControllers int8 = 2
)

var endpointNames = map[int8]string{EndpointBrokers: "BROKER", EndpointControllers: "CONTROLLER"}

// WrongEndpoint returns an error if a DescribeCluster request asks for an endpoint type other than this node's own, and nil otherwise. Version 0
// always asks for brokers (AuthHelper.computeDescribeClusterResponse).
func WrongEndpoint(own int8, req *kmsg.DescribeClusterRequest) *errcode.Error {
	wanted, code := req.EndpointType, errcode.MismatchedEndpointType
	if req.Version == 0 {
		wanted, code = EndpointBrokers, errcode.InvalidRequest // version 0 has no more specific code
	}
	switch {
	case wanted == own:
		return nil
	case endpointNames[wanted] == "":
		return errcode.New(errcode.UnsupportedEndpointType, "Unsupported endpoint type %d", wanted)
	}
	return errcode.New(code, "The request was sent to an endpoint of type %s, but we wanted an endpoint of type %s",
		endpointNames[own], endpointNames[wanted])
}
