package controller

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// Configs that the controller applies special rules to.
const (
	minISRKey      = "min.insync.replicas"
	cordonedDirKey = "cordoned.log.dirs"
)

// maxConfigValue is the maximum length of a config value, which is the most that a string field in a client response can hold. Apache Kafka counts it
// in UTF-16 code units.
const maxConfigValue = 32767

// configChange is the change that a request makes to one resource.
type configChange struct {
	resource image.Resource
	// write maps config names to new values, where nil removes the config. Unchanged configs are omitted, except for broker resources, because a record
	// for an unchanged config makes the broker reload its keystores (KAFKA-14136).
	write map[string]*string
	// drop lists the configs that are removed because the request omitted them.
	drop []string
	// replacesAll is true if the request lists all configs that the resource is to have.
	replacesAll bool
	err         *errcode.Error
}

func configRecord(r image.Resource, key string, value *string) record.Message {
	return message(&record.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: key, Value: value})
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// alterConfigs handles the config changes of one request. Each resource is changed completely or not at all. The results are in the same order as
// changes.
func alterConfigs(in Input, changes []*configChange, validateOnly bool) (Decision, []*errcode.Error) {
	var adopted, records []record.Message
	results := make([]*errcode.Error, len(changes))
	guard := in.guardrails()
	for i, c := range changes {
		c.restoreDefaultMinISR(in)
		if results[i] = checkConfigChange(in, guard, c); results[i] != nil {
			continue
		}
		var removals []record.Message
		if removals, results[i] = c.adoptClusterMinISR(in, guard); results[i] != nil {
			continue
		}
		adopted = append(adopted, removals...)
		for _, key := range sortedKeys(c.write) {
			records = append(records, configRecord(c.resource, key, c.write[key]))
		}
		for _, key := range c.drop {
			records = append(records, configRecord(c.resource, key, nil))
		}
	}
	if validateOnly {
		return Decision{}, results
	}
	records = slices.Concat(adopted, records, clearELR(in.Image, records)) // A cluster-wide change clears the ELR of the adopted topics too.
	return Decision{Records: records, Atomic: true, Violations: guard.Tallies()}, results
}

// clearELR returns the records that clear the ELR of topics whose min.insync.replicas changes, because the ELR was computed from the old value
// (KIP-966).
//
// Unlike in Apache Kafka, a partition with an empty ISR keeps its ELR. Such a partition has no leader, so nothing has been committed since those
// replicas left the ISR, and without the ELR no replica could be elected again.
func clearELR(im *image.Image, records []record.Message) []record.Message {
	if !im.ELREnabled() {
		return nil
	}
	var clear []record.Message
	for _, m := range records {
		r, ok := m.Record.(*record.ConfigRecord)
		if !ok || r.Name != minISRKey {
			continue
		}
		topic := "" // all topics
		if r.ResourceType == int8(image.ResourceTopic) {
			topic = r.ResourceName
		}
		clear = append(clear, clearELROf(im, topic)...)
	}
	return clear
}

// clearELROf returns the records that clear the ELR of a topic, or of all topics if topic is empty. If no partition has to be excluded, it returns a
// single ClearElrRecord, as Apache Kafka does.
func clearELROf(im *image.Image, topic string) []record.Message {
	var clear []record.Message
	kept := false
	topics := im.Topics() // only broker-level and cluster-level configs apply to all topics
	if topic != "" {
		topics = func(yield func(*image.Topic) bool) {
			if t := im.TopicByName(topic); t != nil {
				yield(t)
			}
		}
	}
	for t := range topics {
		for id, p := range t.Partitions() {
			switch {
			case len(p.ELR) == 0 && len(p.LastKnownELR) == 0:
			case len(p.ISR) == 0:
				kept = true
			default:
				r := record.NewPartitionChangeRecord()
				r.TopicID, r.PartitionID = t.ID, id
				r.EligibleLeaderReplicas, r.LastKnownELR = []kafka.BrokerID{}, []kafka.BrokerID{}
				clear = append(clear, record.Message{Record: r, Version: im.MetadataVersion().PartitionVersion()})
			}
		}
	}
	if kept {
		return clear
	}
	return []record.Message{message(&record.ClearElrRecord{TopicName: topic})}
}

// checkConfigChange validates a change, like ConfigurationControlManager.validateAlterConfig.
func checkConfigChange(in Input, guard *guardrail.Checker, c *configChange) *errcode.Error {
	if c.err != nil {
		return c.err
	}
	current := configValues(in.Image, c.resource)
	proposed := maps.Clone(current)
	for _, key := range sortedKeys(c.write) {
		if err := checkConfigWrite(in, c.resource, key, c.write[key]); err != nil {
			return err
		}
		if value := c.write[key]; value != nil {
			proposed[key] = *value
		} else {
			delete(proposed, key)
		}
	}
	for _, key := range c.drop {
		if err := checkConfigWrite(in, c.resource, key, nil); err != nil {
			return err
		}
		delete(proposed, key)
	}
	if err := in.Caller.authorizeDeadLetters(c.resource, proposed, current); err != nil {
		return err
	}
	if err := checkResourceConfig(in, c.resource, proposed, current); err != nil {
		return err
	}
	if c.resource.Type == image.ResourceBroker && !in.Caller.Forwarded { // a forwarding broker has resolved the placeholders with its own providers
		if _, err := in.layers().Changed(config.ScopeBroker, proposed, sortedKeys(c.write)); err != nil {
			return errcode.New(errcode.InvalidConfig, "%s", err)
		}
	}
	if err := checkResourceExists(in, c.resource); err != nil {
		return err
	}
	if err := checkZooKeeperConfigs(in, c.resource, proposed, current); err != nil {
		return err
	}
	return guard.Configure(c.resource, proposed)
}

func configValues(im *image.Image, r image.Resource) map[string]string {
	if c := im.Config(r); c != nil {
		return c.Values()
	}
	return map[string]string{}
}

// checkConfigWrite applies the rules for individual configs. A nil value removes the config.
func checkConfigWrite(in Input, r image.Resource, key string, value *string) *errcode.Error {
	broker := r.Type == image.ResourceBroker
	switch {
	case value != nil && len(*value) > maxConfigValue:
		return errcode.New(errcode.InvalidConfig,
			"The configuration value cannot be added because it exceeds the maximum value size of %d bytes.", maxConfigValue)
	case broker && key == cordonedDirKey:
		return checkCordoned(in, r, value)
	case !broker || key != minISRKey || !in.Image.ELREnabled():
		return nil
	case r.Name != "":
		return errcode.New(errcode.InvalidConfig, "Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
	case value == nil:
		return errcode.New(errcode.InvalidConfig, "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
	}
	return nil
}

// checkCordoned validates a change to cordoned.log.dirs. Brokers know their own directories and validate the value before they forward the request. A
// client that sends the request directly to a controller may only remove directories from the list (KIP-1066).
func checkCordoned(in Input, r image.Resource, value *string) *errcode.Error {
	if in.Image.MetadataVersion().Before(image.MV43IV0) {
		return errcode.New(errcode.InvalidConfig,
			"The cordoned.log.dirs configuration value cannot be set because it requires metadata.version >= %s", image.MV43IV0)
	}
	if in.Caller.Forwarded || value == nil || strings.TrimSpace(*value) == "" {
		return nil
	}
	old, _ := in.Image.ConfigValue(r, cordonedDirKey)
	have := listItems(old)
	for _, dir := range listItems(*value) {
		if !slices.Contains(have, dir) {
			return errcode.New(errcode.InvalidConfig, "When updating cordoned.log.dirs via controllers,  "+
				"the new value must be a subset of the current configuration value.")
		}
	}
	return nil
}

func listItems(text string) []string {
	items := strings.Split(text, ",")
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}

// layers returns the configs that topic and group configs fall back to, as this controller sees them.
func (in Input) layers() config.Layers {
	return in.Memo.layersOf(in.Image, in.Settings)
}

// checkResourceConfig validates the name of a resource and the complete set of configs that it would have (ControllerConfigurationValidator).
func checkResourceConfig(in Input, r image.Resource, proposed, current map[string]string) *errcode.Error {
	switch r.Type {
	case image.ResourceTopic:
		if r.Name == "" {
			return errcode.New(errcode.InvalidRequest, "Default topic resources are not allowed.")
		}
		if err := describe.TopicName(r.Name); err != nil {
			return err
		}
		return wireError(in.layers().Validate(func(l config.Layers) error { return config.ValidateTopicChange(current, proposed, l) }))
	case image.ResourceBroker:
		return wireError(config.ValidateBrokerName(r.Name))
	case image.ResourceClientMetrics:
		return wireError(config.ValidateClientMetrics(r.Name, proposed))
	case image.ResourceGroup:
		if r.Name == "" {
			return errcode.New(errcode.InvalidRequest, "Default group resources are not allowed.")
		}
		return wireError(in.layers().Validate(func(l config.Layers) error { return config.ValidateGroupChange(current, proposed, l) }))
	}
	return unexpectedType(r.Type)
}

// wireError converts a validation error from package config to a protocol error.
func wireError(err error) *errcode.Error {
	if err == nil {
		return nil
	}
	var rejected *config.Error
	if !errors.As(err, &rejected) {
		panic("controller: package config returned an error that is not a validation error: " + err.Error())
	}
	code := errcode.InvalidConfig
	if rejected.Kind == config.InvalidRequest {
		code = errcode.InvalidRequest
	}
	return errcode.New(code, "%s", rejected.Text)
}

// checkResourceExists is the equivalent of QuorumController.ConfigResourceExistenceChecker. The resource name has already been validated.
func checkResourceExists(in Input, r image.Resource) *errcode.Error {
	switch {
	case r.Type == image.ResourceTopic && in.Image.TopicByName(r.Name) == nil:
		return errcode.New(errcode.UnknownTopicOrPartition, "The topic '%s' does not exist.", r.Name)
	case r.Type != image.ResourceBroker || r.Name == "":
		return nil
	}
	id, err := strconv.ParseInt(r.Name, 10, 32)
	if err != nil {
		return errcode.New(errcode.InvalidRequest, "Invalid broker name %s", r.Name)
	}
	if in.Image.Broker(kafka.BrokerID(id)) == nil && !slices.Contains(in.Settings.VoterIDs, kafka.NodeID(id)) {
		return errcode.New(errcode.BrokerIDNotRegistered, "No node with id %d found.", id)
	}
	return nil
}

// authorizeAlterConfig authorizes a config change for one resource (ControllerApis.authorizeAlterResource).
func authorizeAlterConfig(c Caller, r image.Resource) *errcode.Error {
	switch r.Type {
	case image.ResourceBroker, image.ResourceClientMetrics:
		if !c.authorized(opAlterConfigs, resourceCluster, kafka.ClusterResource) {
			return defaultError(errcode.ClusterAuthorizationFailed)
		}
	case image.ResourceTopic:
		if !c.authorized(opAlterConfigs, resourceTopic, r.Name) {
			return defaultError(errcode.TopicAuthorizationFailed)
		}
	case image.ResourceGroup:
		if !c.authorized(opAlterConfigs, resourceGroup, r.Name) {
			return defaultError(errcode.GroupAuthorizationFailed)
		}
	default:
		return unexpectedType(r.Type)
	}
	return nil
}

// unexpectedType returns the error for a resource type that Kafka defines but that has no configs here, namely BROKER_LOGGER, which holds the logger
// levels of a Java process.
func unexpectedType(t image.ResourceType) *errcode.Error {
	name := strconv.Itoa(int(t))
	if t == image.ResourceBrokerLogger {
		name = "BROKER_LOGGER"
	}
	return errcode.New(errcode.InvalidRequest, "Unexpected resource type %s.", name)
}

// knownType reports whether Kafka defines a resource type with this number.
func knownType(t image.ResourceType) bool {
	switch t {
	case image.ResourceTopic, image.ResourceBroker, image.ResourceBrokerLogger, image.ResourceClientMetrics, image.ResourceGroup:
		return true
	}
	return false
}
