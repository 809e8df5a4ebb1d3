package controller

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
)

// StoreResponse encodes a response for the metadata log. It omits the HMAC of a token, which is a password, and the configs of new topics, which are several
// times as large as the topics' records.
func StoreResponse(resp kmsg.Response) []byte {
	switch r := resp.(type) {
	case *kmsg.CreateDelegationTokenResponse:
		stored := *r
		stored.HMAC = nil
		return stored.AppendTo(nil)
	case *kmsg.CreateTopicsResponse:
		stored := *r
		stored.Topics = slices.Clone(r.Topics)
		for i := range stored.Topics {
			stored.Topics[i].Configs = stored.Topics[i].Configs[:0]
		}
		return stored.AppendTo(nil)
	}
	return resp.AppendTo(nil)
}

// RestoreResponse decodes the result of StoreResponse for the same request, and derives the omitted parts again.
func RestoreResponse(in Input, req kmsg.Request, stored []byte) (kmsg.Response, error) {
	resp := req.ResponseKind()
	if err := resp.ReadFrom(stored); err != nil {
		return nil, err
	}
	switch r := resp.(type) {
	case *kmsg.CreateDelegationTokenResponse:
		r.HMAC = image.TokenHMAC(in.Settings.DelegationTokenSecret, r.TokenID)
	case *kmsg.CreateTopicsResponse:
		creation := topicCreation{in: in}
		for i := range r.Topics {
			if t := &r.Topics[i]; t.ErrorCode == 0 && t.ConfigErrorCode == 0 {
				own := cmp.Or(in.Image.Config(image.Resource{Type: image.ResourceTopic, Name: t.Topic}), &image.ResourceConfig{})
				t.Configs = creation.effectiveConfigs(own.Values())
			}
		}
	}
	return resp, nil
}
