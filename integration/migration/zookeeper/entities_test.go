//go:build processes

package zookeeper

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
)

// configItem returns the entry of a description for a dynamic config. Values that differ only in notation get the same text. Brokers hide the values of
// passwords and unknown configs.
func configItem(kind kmsg.ConfigResourceType, resource, name string, value *string) (item, text string) {
	item = fmt.Sprintf("config %v %q %q", kind, resource, name)
	scope := config.ScopeBroker | config.ScopeCluster
	if kind == kmsg.ConfigResourceTypeTopic {
		scope = config.ScopeTopic
	}
	k, known := config.Lookup(scope, name)
	if !known || k.Sensitive() || value == nil {
		return item, ""
	}
	v, err := (&config.Key{Type: k.Type}).Parse(*value)
	if err != nil {
		return item, *value
	}
	return item, strings.TrimRight(v.String(), ",")
}

func quotaItem(entity map[string]*string, key string) string {
	item := "quota " + key
	for _, kind := range slices.Sorted(maps.Keys(entity)) {
		if item += " " + kind; entity[kind] != nil {
			item += "=" + strconv.Quote(*entity[kind])
		}
	}
	return item
}

func aclItem(a kmsg.CreateACLsRequestCreation) string {
	return fmt.Sprintf("ACL %v %v %q %q %q %v %v", a.ResourceType, a.ResourcePatternType, a.ResourceName, a.Principal, a.Host, a.Operation, a.PermissionType)
}

func credentialItem(user string, mechanism int8) string {
	return fmt.Sprintf("credential %q %d", user, mechanism)
}

// sender returns a function that sends a request and fails the test if there is no response.
func sender(t *testing.T, to kmsg.Requestor) func(kmsg.Request) kmsg.Response {
	return func(req kmsg.Request) kmsg.Response {
		t.Helper()
		res, err := to.Request(t.Context(), req)
		if err != nil {
			t.Fatalf("%+v: %v", req, err)
		}
		return res
	}
}

// describeEntities returns the dynamic configs, quotas, ACLs, credentials and tokens that the brokers describe, in the form that a generator records.
// A failed request shows as missing items. Brokers describe tokens only to authenticated clients.
func describeEntities(send func(kmsg.Request) kmsg.Response) description {
	d := describeDynamicConfigs(send)
	for _, e := range send(kmsg.NewPtrDescribeClientQuotasRequest()).(*kmsg.DescribeClientQuotasResponse).Entries {
		names := map[string]*string{}
		for _, part := range e.Entity {
			names[part.Type] = part.Name
		}
		for _, v := range e.Values {
			d[quotaItem(names, v.Key)] = fmt.Sprint(v.Value)
		}
	}
	all := &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
		PermissionType: kmsg.ACLPermissionTypeAny,
	}
	for _, r := range send(all).(*kmsg.DescribeACLsResponse).Resources {
		for _, a := range r.ACLs {
			d[aclItem(kmsg.CreateACLsRequestCreation{
				ResourceType: r.ResourceType, ResourcePatternType: r.ResourcePatternType, ResourceName: r.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType,
			})] = ""
		}
	}
	for _, r := range send(kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results {
		for _, c := range r.CredentialInfos {
			d[credentialItem(r.User, c.Mechanism)] = fmt.Sprint(c.Iterations)
		}
	}
	for _, r := range send(kmsg.NewPtrDescribeDelegationTokenRequest()).(*kmsg.DescribeDelegationTokenResponse).TokenDetails {
		var renewers []string
		for _, renewer := range r.Renewers {
			renewers = append(renewers, renewer.PrincipalName)
		}
		d["token "+r.TokenID] = fmt.Sprintln(r.PrincipalName, r.TokenRequesterPrincipalName, renewers, r.IssueTimestamp, r.ExpiryTimestamp, r.MaxTimestamp, r.HMAC)
	}
	return d
}

func describeDynamicConfigs(send func(kmsg.Request) kmsg.Response) description {
	req := &kmsg.DescribeConfigsRequest{IncludeSynonyms: true}
	sources := map[string]kmsg.ConfigSource{}
	add := func(kind kmsg.ConfigResourceType, name string, source kmsg.ConfigSource) {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
		sources[name] = source
	}
	add(kmsg.ConfigResourceTypeBroker, "", kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	meta := send(kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
	for _, b := range meta.Brokers {
		add(kmsg.ConfigResourceTypeBroker, fmt.Sprint(b.NodeID), kmsg.ConfigSourceDynamicBrokerConfig)
	}
	for _, topic := range meta.Topics {
		add(kmsg.ConfigResourceTypeTopic, *topic.Topic, kmsg.ConfigSourceDynamicTopicConfig)
	}
	d := description{}
	for _, r := range send(req).(*kmsg.DescribeConfigsResponse).Resources {
		for _, c := range r.Configs {
			// The source of a config can be the source of a synonym. The value is the one in effect, whereas a synonym shows the stored text.
			if c.Source == sources[r.ResourceName] && len(c.ConfigSynonyms) > 0 && c.ConfigSynonyms[0].Name == c.Name {
				item, text := configItem(r.ResourceType, r.ResourceName, c.Name, c.Value)
				d[item] = text
			}
		}
	}
	return d
}

// awaitDescription waits until observe returns exactly want. Brokers apply changes asynchronously.
func awaitDescription(t *testing.T, want description, observe func() description) {
	t.Helper()
	got := observe()
	for deadline := time.Now().Add(timeout); !maps.Equal(got, want) && time.Now().Before(deadline); got = observe() {
		time.Sleep(200 * time.Millisecond)
	}
	for _, item := range slices.Sorted(maps.Keys(got)) {
		if _, ok := want[item]; !ok {
			t.Errorf("unexpected %s: %q", item, got[item])
		}
	}
	checkUnchanged(t, want, got)
}
