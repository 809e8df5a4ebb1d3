package handler

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// This file handles AlterConfigs (key 33, versions 0 to 2) and IncrementalAlterConfigs (key 44, versions 0 to 1; ConfigAdminManager).
//
// The broker first validates what only it can validate: whether it could apply the values for itself or for all brokers, and changes to logger
// levels, which always fail because it has no named loggers. It forwards the remaining resources to the active controller in one request and merges
// the results in request order.

// alteration is the change that either request type makes to one resource.
type alteration struct {
	resource image.Resource
	keys     []string
	nulls    []string // the keys that lack a required value
	loggers  bool     // whether the request type may change logger levels
	// change applies the alteration to the resource's values. Null values must have been rejected already.
	change func(values map[string]string) *errcode.Error
}

// altered is the result for one resource. It has the same layout in both responses.
type altered = kmsg.AlterConfigsResponseResource

func (h *Handlers) incrementalAlterConfigs(ctx context.Context, c *call, req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	wanted := make([]alteration, len(req.Resources))
	for i := range req.Resources {
		wanted[i] = changesOf(&req.Resources[i])
	}
	res := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	for _, a := range h.alter(c, wanted, func(pending []int) []altered {
		rest := *req
		rest.Resources = pick(req.Resources, pending)
		var all []altered
		for _, a := range h.forwardBody(ctx, c, &rest, len(pending) == len(wanted)).(*kmsg.IncrementalAlterConfigsResponse).Resources {
			all = append(all, altered(a))
		}
		return all
	}) {
		res.Resources = append(res.Resources, kmsg.IncrementalAlterConfigsResponseResource(a))
	}
	return res
}

func (h *Handlers) alterConfigs(ctx context.Context, c *call, req *kmsg.AlterConfigsRequest) kmsg.Response {
	wanted := make([]alteration, len(req.Resources))
	for i := range req.Resources {
		wanted[i] = replacementOf(&req.Resources[i])
	}
	res := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	res.Resources = h.alter(c, wanted, func(pending []int) []altered {
		rest := *req
		rest.Resources = pick(req.Resources, pending)
		return h.forwardBody(ctx, c, &rest, len(pending) == len(wanted)).(*kmsg.AlterConfigsResponse).Resources
	})
	return res
}

// pick returns the elements of all at the given indexes.
func pick[T any](all []T, at []int) []T {
	picked := make([]T, len(at))
	for n, i := range at {
		picked[n] = all[i]
	}
	return picked
}

// alter returns a result for each resource. It reports the resources that this broker rejects itself, and passes the indexes of all others to
// forwardBody in one call.
func (h *Handlers) alter(c *call, wanted []alteration, forwardBody func(pending []int) []altered) []altered {
	times := map[image.Resource]int{}
	for i := range wanted {
		times[wanted[i].resource]++
	}
	all, pending := make([]altered, len(wanted)), []int(nil)
	for i := range wanted {
		r, out := wanted[i].resource, &all[i]
		out.ResourceType, out.ResourceName = kmsg.ConfigResourceType(r.Type), r.Name
		err := errDuplicateResource
		if times[r] == 1 {
			err = h.validateLocally(c, &wanted[i])
		}
		if err != nil {
			out.ErrorCode, out.ErrorMessage = describe.Outcome(err)
		} else {
			pending = append(pending, i)
		}
	}
	if len(pending) == 0 {
		return all
	}
	results := forwardBody(pending)
	for n, i := range pending {
		if n < len(results) {
			all[i] = results[n]
		} else {
			all[i].ErrorCode = int16(errcode.UnknownServerError)
		}
	}
	return all
}

var (
	errDuplicateResource = errcode.New(errcode.InvalidRequest, "Each resource must appear at most once.")
	errDuplicateKey      = errcode.New(errcode.InvalidRequest, "Error due to duplicate config keys")
)

// validateLocally returns an error if this broker rejects an alteration, or nil if the controller must decide. A client that may not alter broker
// configs is left to the controller, so that validation errors reveal nothing about this broker's values.
func (h *Handlers) validateLocally(c *call, a *alteration) *errcode.Error {
	if err := checkKeys(a.keys, a.nulls); err != nil {
		return err
	}
	switch {
	case a.resource.Type == image.ResourceBroker && !c.mayCluster(kmsg.ACLOperationAlterConfigs):
		return nil
	case a.resource.Type == image.ResourceBroker:
		return h.checkBroker(a.resource, a.keys, a.change)
	case a.resource.Type == image.ResourceBrokerLogger && a.loggers:
		return h.checkLoggers(c, a.resource, a.keys)
	case a.resource.Type == image.ResourceTopic, a.resource.Type == image.ResourceClientMetrics, a.resource.Type == image.ResourceGroup:
		return nil
	}
	return errcode.New(errcode.InvalidRequest, "Unknown resource type %d", int8(a.resource.Type))
}

func resourceOf(t kmsg.ConfigResourceType, name string) image.Resource {
	return image.Resource{Type: image.ResourceType(t), Name: name}
}

// changesOf returns the alteration for an IncrementalAlterConfigs resource, which changes individual configs.
func changesOf(requested *kmsg.IncrementalAlterConfigsRequestResource) alteration {
	a := alteration{resource: resourceOf(requested.ResourceType, requested.ResourceName), loggers: true}
	for i := range requested.Configs {
		ch := &requested.Configs[i]
		a.keys = append(a.keys, ch.Name)
		if ch.Value == nil && ch.Op != kmsg.IncrementalAlterConfigOpDelete {
			a.nulls = append(a.nulls, ch.Name)
		}
	}
	a.change = func(values map[string]string) *errcode.Error {
		return applyChanges(a.resource, values, requested.Configs)
	}
	return a
}

// replacementOf returns the alteration for an AlterConfigs resource, which replaces all configs.
func replacementOf(requested *kmsg.AlterConfigsRequestResource) alteration {
	a := alteration{resource: resourceOf(requested.ResourceType, requested.ResourceName)}
	for i := range requested.Configs {
		a.keys = append(a.keys, requested.Configs[i].Name)
		if requested.Configs[i].Value == nil {
			a.nulls = append(a.nulls, requested.Configs[i].Name)
		}
	}
	a.change = func(values map[string]string) *errcode.Error {
		clear(values)
		for i := range requested.Configs {
			values[requested.Configs[i].Name] = *requested.Configs[i].Value
		}
		return nil
	}
	return a
}

// checkKeys rejects duplicate keys and keys without a value.
func checkKeys(names, nulls []string) *errcode.Error {
	switch {
	case len(slices.Compact(slices.Sorted(slices.Values(names)))) < len(names):
		return errDuplicateKey
	case len(nulls) > 0:
		return errcode.New(errcode.InvalidRequest, "Null value not supported for : %s", strings.Join(nulls, ", "))
	}
	return nil
}

// checkLoggers validates a change of logger levels. Every logger name is rejected, because a kvorum node has none of Apache Kafka's Java loggers.
func (h *Handlers) checkLoggers(c *call, r image.Resource, names []string) *errcode.Error {
	if !c.mayCluster(kmsg.ACLOperationAlterConfigs) {
		return &errcode.Error{Code: errcode.ClusterAuthorizationFailed}
	}
	if err := h.checkNodeID(r.Name); err != nil {
		return err
	}
	for _, name := range names {
		return errcode.New(errcode.InvalidConfig, "Logger %s does not exist!", name)
	}
	return nil
}

// checkNodeID checks that a resource name is this node's ID.
func (h *Handlers) checkNodeID(name string) *errcode.Error {
	id, err := strconv.ParseInt(name, 10, 32)
	switch {
	case err != nil:
		return errcode.New(errcode.InvalidRequest, "Node id must be an integer, but it is: %s", name)
	case int32(id) != int32(h.cfg.Self):
		return errcode.New(errcode.InvalidRequest, "Unexpected broker id, expected %d, but received %s", h.cfg.Self, name)
	}
	return nil
}

// checkBroker validates the dynamic configs that this broker, or all brokers, would have after the change. Like Apache Kafka, it reports every
// invalid value as INVALID_REQUEST (KAFKA-13609).
func (h *Handlers) checkBroker(r image.Resource, keys []string, change func(map[string]string) *errcode.Error) *errcode.Error {
	scope := config.ScopeCluster
	if r.Name != "" {
		scope = config.ScopeBroker
		if err := h.checkNodeID(r.Name); err != nil {
			return err
		}
	}
	now := h.cfg.Layers()
	values := now.Written(scope)
	if err := change(values); err != nil {
		return err
	}
	next, err := now.Changed(scope, values, keys)
	if err == nil {
		err = now.ValidateChange(next, h.checkLayers)
	}
	if err != nil {
		return errcode.New(errcode.InvalidRequest, "%s", err)
	}
	return nil
}

// checkLayers returns an error if this broker cannot switch from the configs in now to the configs in next.
func (h *Handlers) checkLayers(now, next config.Layers) error {
	err := cmp.Or(config.ValidateBroker(config.ScopeBroker, next.Broker), config.ValidateBroker(config.ScopeCluster, next.Cluster))
	if err == nil {
		err = config.ValidateRunning(now, next)
	}
	if err == nil && h.cfg.CheckListenerSecurity != nil {
		err = h.cfg.CheckListenerSecurity(now, next)
	}
	return err
}

// applyChanges applies the operations of an incremental request to values (ConfigAdminManager.prepareIncrementalConfigs).
func applyChanges(r image.Resource, values map[string]string, changes []kmsg.IncrementalAlterConfigsRequestResourceConfig) *errcode.Error {
	scope := config.ScopeCluster
	if r.Name != "" {
		scope = config.ScopeBroker
	}
	for i := range changes {
		ch := &changes[i]
		switch ch.Op {
		case kmsg.IncrementalAlterConfigOpSet:
			values[ch.Name] = *ch.Value
		case kmsg.IncrementalAlterConfigOpDelete:
			delete(values, ch.Name)
		case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
			verb, add := "subtract", ch.Op == kmsg.IncrementalAlterConfigOpAppend
			if add {
				verb = "append"
			}
			if !config.IsList(scope, ch.Name) {
				return errcode.New(errcode.InvalidConfig, "Config value %s is not allowed for config key: %s", verb, ch.Name)
			}
			values[ch.Name] = changeList(values[ch.Name], *ch.Value, add)
		default:
			return errcode.New(errcode.InvalidRequest, "Unknown operation type %d", int8(ch.Op))
		}
	}
	return nil
}

// changeList adds the items of the comma-separated list change to the list have, or removes them from it.
func changeList(have, change string, add bool) string {
	var items []string
	if have != "" {
		items = strings.Split(have, ",")
	}
	for _, item := range strings.Split(change, ",") {
		switch at := slices.Index(items, item); {
		case add && at < 0:
			items = append(items, item)
		case !add && at >= 0:
			items = slices.Delete(items, at, at+1)
		}
	}
	return strings.Join(items, ",")
}
