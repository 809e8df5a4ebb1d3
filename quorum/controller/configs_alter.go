package controller

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// admitted holds the changes in a request that passed admission, and the errors for the rejected resources.
type admitted struct {
	changes  []*configChange
	rejected []rejectedResource
}

type rejectedResource struct {
	resource image.Resource
	err      *errcode.Error
}

// admitResources performs the checks that ControllerApis makes before the controller sees a request: unknown resource types, duplicate resources
// (which get a single result), and authorization. The change function builds the change for the i-th resource.
func admitResources(in Input, resources []image.Resource, change func(i int) *configChange) admitted {
	var a admitted
	count := make(map[image.Resource]int, len(resources))
	for _, r := range resources {
		count[r]++
	}
	for i, r := range resources {
		var err *errcode.Error
		switch n := count[r]; {
		case !knownType(r.Type):
			err = errcode.New(errcode.UnsupportedVersion, "Unknown resource type %d.", r.Type)
		case n == 0:
			continue // a duplicate that already has a result
		case n > 1:
			err = errcode.New(errcode.InvalidRequest, "Duplicate resource.")
			count[r] = 0
		default:
			err = authorizeAlterConfig(in.Caller, r)
		}
		if err != nil {
			a.rejected = append(a.rejected, rejectedResource{r, err})
			continue
		}
		a.changes = append(a.changes, change(i))
	}
	return a
}

// IncrementalAlterConfigs handles an IncrementalAlterConfigs request (key 44, versions 0 and 1; KIP-339).
func IncrementalAlterConfigs(in Input, req *kmsg.IncrementalAlterConfigsRequest) (Decision, *kmsg.IncrementalAlterConfigsResponse) {
	res := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	resources := make([]image.Resource, len(req.Resources))
	for i, r := range req.Resources {
		resources[i] = image.Resource{Type: image.ResourceType(r.ResourceType), Name: r.ResourceName}
	}
	a := admitResources(in, resources, func(i int) *configChange {
		return incrementalChange(in.Image, resources[i], req.Resources[i].Configs)
	})
	addResult := func(r image.Resource, err *errcode.Error) {
		t := kmsg.NewIncrementalAlterConfigsResponseResource()
		t.ResourceType, t.ResourceName = kmsg.ConfigResourceType(r.Type), r.Name
		t.ErrorCode, t.ErrorMessage = report(err)
		res.Resources = append(res.Resources, t)
	}
	return a.decide(in, req.ValidateOnly, addResult), res
}

// AlterConfigs handles an AlterConfigs request (key 33, versions 0 to 2). Configs that the request omits are removed.
func AlterConfigs(in Input, req *kmsg.AlterConfigsRequest) (Decision, *kmsg.AlterConfigsResponse) {
	res := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	resources := make([]image.Resource, len(req.Resources))
	for i, r := range req.Resources {
		resources[i] = image.Resource{Type: image.ResourceType(r.ResourceType), Name: r.ResourceName}
	}
	a := admitResources(in, resources, func(i int) *configChange {
		return fullChange(in.Image, resources[i], req.Resources[i].Configs)
	})
	addResult := func(r image.Resource, err *errcode.Error) {
		t := kmsg.NewAlterConfigsResponseResource()
		t.ResourceType, t.ResourceName = kmsg.ConfigResourceType(r.Type), r.Name
		t.ErrorCode, t.ErrorMessage = report(err)
		res.Resources = append(res.Resources, t)
	}
	return a.decide(in, req.ValidateOnly, addResult), res
}

// decide generates the records for the admitted changes and reports a result for every resource.
func (a admitted) decide(in Input, validateOnly bool, addResult func(image.Resource, *errcode.Error)) Decision {
	for _, r := range a.rejected {
		addResult(r.resource, r.err)
	}
	d, results := alterConfigs(in, a.changes, validateOnly)
	for i, err := range results {
		addResult(a.changes[i].resource, err)
	}
	return d
}

// fullChange returns the change that leaves a resource with exactly the given configs.
func fullChange(im *image.Image, r image.Resource, configs []kmsg.AlterConfigsRequestResourceConfig) *configChange {
	current := configValues(im, r)
	requested := make(map[string]*string, len(configs))
	for _, kv := range configs { // if a name is repeated, the last value wins
		requested[kv.Name] = kv.Value
	}
	c := &configChange{resource: r, write: make(map[string]*string, len(requested)), replacesAll: true}
	for key, value := range requested {
		c.add(current, key, value)
	}
	for _, key := range sortedKeys(current) {
		if _, ok := requested[key]; !ok {
			c.drop = append(c.drop, key)
		}
	}
	return c
}

// add records a write of key. It skips a write that would change nothing, except for broker resources.
func (c *configChange) add(current map[string]string, key string, value *string) {
	old, have := current[key]
	same := have == (value != nil) && (value == nil || *value == old)
	if !same || c.resource.Type == image.ResourceBroker {
		c.write[key] = value
	}
}

// incrementalChange applies operations to individual configs. If there are several operations on the same config, only the last one is applied, and
// it is applied to the stored value.
func incrementalChange(im *image.Image, r image.Resource, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig) *configChange {
	current := configValues(im, r)
	byKey := make(map[string]kmsg.IncrementalAlterConfigsRequestResourceConfig, len(ops))
	for _, op := range ops {
		byKey[op.Name] = op
	}
	c := &configChange{resource: r, write: make(map[string]*string, len(byKey))}
	for _, key := range sortedKeys(byKey) {
		value, err := applyOp(r, byKey[key], current)
		if err != nil {
			c.err = err
			return c
		}
		c.add(current, key, value)
	}
	return c
}

// applyOp returns the value of a config after an operation, or nil if the config is removed.
func applyOp(r image.Resource, op kmsg.IncrementalAlterConfigsRequestResourceConfig, current map[string]string) (*string, *errcode.Error) {
	switch op.Op {
	case kmsg.IncrementalAlterConfigOpSet:
		return op.Value, nil
	case kmsg.IncrementalAlterConfigOpDelete:
		return nil, nil
	case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
	default: // Apache Kafka fails without an error message here
		return nil, errcode.New(errcode.InvalidRequest, "Unknown operation %d on config %s.", int8(op.Op), op.Name)
	}
	verb := "APPEND"
	if op.Op == kmsg.IncrementalAlterConfigOpSubtract {
		verb = "SUBTRACT"
	}
	if !config.IsList(configScope(r), op.Name) {
		return nil, errcode.New(errcode.InvalidConfig, "Can't %s to key %s because its type is not LIST.", verb, op.Name)
	}
	if op.Value == nil {
		return nil, errcode.New(errcode.InvalidRequest, "Null value not supported for : %s", op.Name)
	}
	items := storedItems(r, op.Name, current)
	for _, item := range strings.Split(*op.Value, ",") {
		at := slices.Index(items, item)
		switch {
		case verb == "APPEND" && at < 0:
			items = append(items, item)
		case verb == "SUBTRACT" && at >= 0:
			items = slices.Delete(items, at, at+1)
		}
	}
	joined := strings.Join(items, ",")
	return &joined, nil
}

// storedItems returns the items of a list config's stored value, or of its default if no value is stored.
func storedItems(r image.Resource, key string, current map[string]string) []string {
	text, ok := current[key]
	if !ok {
		if k, known := config.Lookup(configScope(r), key); known {
			text = k.Default.Text
		}
	}
	return slices.DeleteFunc(strings.Split(text, ","), func(s string) bool { return s == "" })
}

// configScope returns the scope in which package config defines the configs of a resource.
func configScope(r image.Resource) config.Scope {
	switch r.Type {
	case image.ResourceTopic:
		return config.ScopeTopic
	case image.ResourceClientMetrics:
		return config.ScopeClientMetrics
	case image.ResourceGroup:
		return config.ScopeGroup
	}
	if r.Name == "" {
		return config.ScopeCluster
	}
	return config.ScopeBroker
}
