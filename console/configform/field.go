// Package configform builds the forms that edit the configs of topics and brokers, and the limits of quotas. It derives the fields from the cluster's
// config descriptions, renders them, and turns a submitted form into the edits that the user made. It does not access the cluster.
//
// A form has the input config.NAME for each config, which holds the resource's override and is empty if the config is inherited. The hidden field
// was.NAME holds the text that the input was rendered with. Only an input that differs from that text is an edit, so a form never reverts a change that
// another operator made while it was open.
package configform

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/security"
	"kvorum/config"
	"kvorum/config/configdef"
)

// Field is one config of a resource. All values are in the config's own unit, and are nil if they are absent or sensitive.
type Field struct {
	Name        string          `json:"name"`
	Type        kmsg.ConfigType `json:"type"`
	Description string          `json:"description"`
	// Choices lists the valid values, if there are only a few.
	Choices   []string `json:"choices,omitempty"`
	Sensitive bool     `json:"sensitive"`
	// Dynamic is set if the config can be changed without a restart.
	Dynamic bool `json:"dynamic"`
	// Value is the effective value, and Source is where it was set. Source is unknown if the principal may not see the effective value.
	Value  *string           `json:"value"`
	Source kmsg.ConfigSource `json:"source"`
	// Overridden is set if Value is set on the resource itself.
	Overridden bool `json:"overridden"`
	// Inherited is the value that applies without an override, and Default is the value that applies if no source sets the config.
	Inherited *string `json:"inherited"`
	Default   *string `json:"default"`
}

// Form is the fields of one resource, sorted by name.
type Form []Field

// ForTopic returns the form for the configs of an existing topic.
func ForTopic(all []cluster.ConfigDescription) Form {
	form := Form{}
	for i := range all {
		form = append(form, fieldOf(&all[i], config.ScopeTopic, kmsg.ConfigSourceDynamicTopicConfig))
	}
	return form
}

// ForBroker returns all configs of a broker, including the ones that are not Dynamic.
func ForBroker(all []cluster.ConfigDescription) Form {
	form := Form{}
	for i := range all {
		d := all[i]
		d.Source = ownSource(&d)
		f := fieldOf(&d, config.ScopeNode, kmsg.ConfigSourceDynamicBrokerConfig)
		f.Dynamic = f.Dynamic || f.Overridden // Brokers report the configs with a listener prefix as read-only.
		form = append(form, f)
	}
	for _, key := range config.Keys(config.ScopeTopic) {
		form.inheritFromSynonyms(key.Fallback)
	}
	return form
}

// ownSource returns the source that sets a broker config under its own name. Brokers report the source of the first synonym instead, so an override of
// log.retention.ms would make log.retention.hours appear to be overridden too.
func ownSource(d *cluster.ConfigDescription) kmsg.ConfigSource {
	if i := slices.IndexFunc(d.Synonyms, func(s cluster.ConfigSynonym) bool { return s.Key == d.Key }); i >= 0 {
		return d.Synonyms[i].Source
	}
	if len(d.Synonyms) > 0 && d.Value == nil && !d.Sensitive {
		return kmsg.ConfigSourceDefaultConfig
	}
	return d.Source
}

// inheritFromSynonyms sets the value that applies while the first of some equivalent broker configs is unset, such as log.retention.hours for
// log.retention.ms. Brokers do not report it.
func (form Form) inheritFromSynonyms(names []config.Fallback) {
	if len(names) < 2 {
		return
	}
	first := form.index(names[0].Name)
	for _, other := range names[1:] {
		if i := form.index(other.Name); first >= 0 && form[first].Inherited == nil && i >= 0 && form[i].Value != nil {
			form[first].Inherited = new(convert(*form[i].Value, other.Name, names[0].Name))
		}
	}
}

// ForNewTopic returns the form for a topic that does not exist yet. Kafka has no request that describes such a topic, so the fields come from the config
// registry, and their inherited values from the configs of a broker. broker is nil if the principal may not describe them.
func ForNewTopic(broker []cluster.ConfigDescription) Form {
	form := Form{}
	for _, key := range config.Keys(config.ScopeTopic) {
		if key.Internal || key.OnlyIfSet {
			continue
		}
		f := fieldFromRegistry(key.Name, key)
		if broker != nil {
			f.Value, f.Source = f.Default, kmsg.ConfigSourceDefaultConfig
		}
		for _, fallback := range key.Fallback {
			i := slices.IndexFunc(broker, func(d cluster.ConfigDescription) bool { return d.Key == fallback.Name && d.Value != nil })
			if i >= 0 {
				f.Value, f.Source = new(convert(*broker[i].Value, fallback.Name, f.Name)), broker[i].Source
				break
			}
		}
		f.Inherited = f.Value
		form = append(form, f)
	}
	return form.sorted()
}

// WithBrokerConfigs adds fields for broker configs that the broker does not list until they are set, such as those with a listener prefix. A config that
// the registry does not know is treated as sensitive, as brokers do.
func (form Form) WithBrokerConfigs(names ...string) Form {
	form = slices.Clone(form)
	for _, name := range names {
		if i := form.index(name); i >= 0 {
			form[i].Dynamic = true // The cluster decides whether the config can be changed.
			continue
		}
		f := Field{Name: name, Sensitive: true, Dynamic: true}
		if key, _ := config.Lookup(config.ScopeBroker, name); key != nil {
			f = fieldFromRegistry(name, key)
		}
		form = append(form, f)
	}
	return form.sorted()
}

// Dynamic returns the fields that can be changed without a restart.
func (form Form) Dynamic() Form {
	return slices.DeleteFunc(slices.Clone(form), func(f Field) bool { return !f.Dynamic })
}

// quotaFields describes the limits of a user or a client ID, and ipQuotaFields the limits of an IP address.
var (
	quotaFields = Form{
		{Name: "consumer_byte_rate", Description: "Bytes per second that the clients can fetch from each broker."},
		{Name: "controller_mutation_rate", Description: "Partitions per second that the clients can create or delete."},
		{Name: "producer_byte_rate", Description: "Bytes per second that the clients can produce to each broker."},
		{Name: "request_percentage", Description: "Percentage of one thread's time that each broker spends on the clients' requests. 200 means two threads."},
	}
	ipQuotaFields = Form{{Name: "connection_creation_rate", Description: "Connections per second that each broker accepts. Only for an IP address."}}
)

// ForQuota returns the form for the limits of an entity. If q has no entity, the form has the limits of all entity types.
func ForQuota(q security.Quota) Form {
	var form Form
	if q.IP == "" {
		form = append(form, quotaFields...)
	}
	if q.User == "" && q.ClientID == "" {
		form = append(form, ipQuotaFields...)
	}
	for i := range form {
		f := &form[i]
		f.Type, f.Dynamic = kmsg.ConfigTypeDouble, true
		if limit, ok := q.Limits[f.Name]; ok {
			f.Value, f.Overridden = new(strconv.FormatFloat(limit, 'f', -1, 64)), true
		}
	}
	return form
}

func (form Form) sorted() Form {
	slices.SortFunc(form, func(a, b Field) int { return strings.Compare(a.Name, b.Name) })
	return form
}

func (form Form) index(name string) int {
	return slices.IndexFunc(form, func(f Field) bool { return f.Name == name })
}

// fieldOf converts a config of a resource whose own overrides have the source own. The registry supplies what the cluster does not report.
func fieldOf(d *cluster.ConfigDescription, scope config.Scope, own kmsg.ConfigSource) Field {
	var f Field
	if key, _ := config.Lookup(scope, d.Key); key != nil {
		f = fieldFromRegistry(d.Key, key)
	}
	f.Name, f.Value, f.Source, f.Sensitive, f.Dynamic, f.Overridden = d.Key, d.Value, d.Source, d.Sensitive, !d.ReadOnly, d.Source == own
	if d.Type != kmsg.ConfigTypeUnknown {
		f.Type = d.Type
	}
	if d.Documentation != "" {
		f.Description = plainText(d.Documentation)
	}
	first := func(matches func(kmsg.ConfigSource) bool, otherwise *string) *string {
		for _, s := range d.Synonyms {
			if s.Value != nil && matches(s.Source) {
				return new(convert(*s.Value, s.Key, d.Key))
			}
		}
		return otherwise
	}
	f.Default = first(func(s kmsg.ConfigSource) bool { return s == kmsg.ConfigSourceDefaultConfig }, f.Default)
	if d.Source == kmsg.ConfigSourceDefaultConfig {
		f.Default = d.Value
	}
	if f.Inherited = d.Value; f.Overridden {
		f.Inherited = first(func(s kmsg.ConfigSource) bool { return s != own }, f.Default)
	}
	if f.Sensitive {
		f.Value, f.Inherited, f.Default = nil, nil, nil
	}
	return f
}

func fieldFromRegistry(name string, key *config.Key) Field {
	f := Field{Name: name, Type: kmsg.ConfigType(key.Type), Description: key.Description(), Sensitive: key.Sensitive(), Dynamic: true}
	if key.Default.Set() {
		f.Default = new(key.Default.Text)
	}
	switch valid := key.Valid.(type) {
	case configdef.ValidString:
		f.Choices = valid.Words
	case configdef.ValidList:
		if len(valid.Words) == 2 { // Longer lists have too many combinations.
			f.Choices = append(slices.Clone(valid.Words), strings.Join(valid.Words, ","))
		}
	}
	if key.Type == configdef.Boolean {
		f.Choices = []string{"true", "false"}
	}
	return f
}
