package metadatalog_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/describe"
	"kvorum/protocol/errcode"
)

// TestWrongEndpoints checks that a request for the wrong endpoint type gets the same error as from Apache Kafka.
func TestWrongEndpoints(t *testing.T) {
	const mismatch = "The request was sent to an endpoint of type %s, but we wanted an endpoint of type %s"
	for _, c := range []struct {
		own       int8
		version   int16
		requested int8
		code      errcode.Code
		text      string
	}{
		{describe.EndpointBrokers, 0, 0, 0, ""},
		{describe.EndpointBrokers, 1, 1, 0, ""},
		{describe.EndpointControllers, 2, 2, 0, ""},
		{describe.EndpointBrokers, 2, 2, errcode.MismatchedEndpointType, fmt.Sprintf(mismatch, "BROKER", "CONTROLLER")},
		{describe.EndpointControllers, 1, 1, errcode.MismatchedEndpointType, fmt.Sprintf(mismatch, "CONTROLLER", "BROKER")},
		{describe.EndpointControllers, 0, 0, errcode.InvalidRequest, fmt.Sprintf(mismatch, "CONTROLLER", "BROKER")},
		{describe.EndpointBrokers, 1, 9, errcode.UnsupportedEndpointType, "Unsupported endpoint type 9"},
	} {
		err := describe.WrongEndpoint(c.own, &kmsg.DescribeClusterRequest{Version: c.version, EndpointType: c.requested})
		if c.code == 0 && err != nil || c.code != 0 && (err == nil || err.Code != c.code || err.Message != c.text) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
