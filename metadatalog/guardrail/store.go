package guardrail

import (
	"encoding/json"
	"fmt"
	"slices"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// rulesResource holds one entry for each rule, with the name of the rule as its key.
var rulesResource = image.Resource{Type: image.ResourceController, Name: "guardrails"}

// Invalid is a stored rule that this release cannot evaluate, for example because a later release wrote it. It is retained, and only its
// deletion protection is enforced.
type Invalid struct {
	Name  string `json:"name"`
	Error string `json:"error"`
}

// ruleSet holds the rules of an image, sorted by name. It is immutable.
type ruleSet struct {
	rules   []*compiled
	invalid []Invalid
	// protections holds the deletion protection of the invalid rules.
	protections []*compiled
}

// Exist reports whether a cluster has any rules.
func Exist(im *image.Image) bool { return im.Config(rulesResource) != nil }

// Names returns the names of all stored rules in ascending order, without decoding them.
func Names(im *image.Image) []string {
	if stored := im.Config(rulesResource); stored != nil {
		return stored.Keys()
	}
	return nil
}

// Stored returns the rules of a cluster, sorted by name.
func Stored(im *image.Image) ([]Rule, []Invalid) {
	set := load(im)
	rules := make([]Rule, len(set.rules))
	for i, r := range set.rules {
		rules[i] = r.Rule
	}
	return rules, set.invalid
}

func load(im *image.Image) *ruleSet {
	set := &ruleSet{}
	for _, name := range Names(im) {
		text, _ := im.ConfigValue(rulesResource, name)
		if r, err := decodeRule(name, text); err != nil {
			set.invalid = append(set.invalid, Invalid{name, shorten(err.Error())})
			if protection, protects := decodeProtection(name, text); protects {
				set.protections = append(set.protections, protection)
			}
		} else {
			set.rules = append(set.rules, r)
		}
	}
	return set
}

func decodeRule(name, text string) (*compiled, error) {
	var r Rule
	if err := decode([]byte(text), &r); err != nil {
		return nil, err
	}
	r.Name = name
	return compile(r)
}

// decodeProtection returns the deletion protection of a rule that cannot be decoded as a whole. A deletion is the only violation that cannot be
// corrected later, so it fails closed: a rule whose selectors cannot be read either protects every topic.
func decodeProtection(name, text string) (_ *compiled, protects bool) {
	everything := Rule{Name: shorten(name), Mode: Enforce, Description: "the controller cannot decode this guardrail: replace it or delete it"}
	var known struct {
		Rule
		Configs json.RawMessage `json:"configs"` // A later release may have another form of config constraints.
	}
	if jsondoc.Decode([]byte(text), &known) != nil {
		return &compiled{Rule: everything}, true
	}
	if !known.ProtectDeletion || known.Mode == Warn {
		return nil, false
	}
	c := &compiled{Rule: everything}
	c.Topics, c.ExceptTopics, c.Principals, c.ExceptPrincipals = known.Topics, known.ExceptTopics, known.Principals, known.ExceptPrincipals
	if c.compileSelectors() != nil {
		return &compiled{Rule: everything}, true
	}
	return c, true
}

func (s *ruleSet) needsOwners() bool { return slices.ContainsFunc(s.rules, (*compiled).needsOwners) }

// decode rejects unknown fields, because a rule that is applied without one of its fields would silently select or allow something else.
func decode(data []byte, into any) error {
	return jsondoc.Request(maxDocumentBytes).DecodeStrict(data, into)
}

// encode returns the JSON form of one of this package's documents. It cannot fail, because their rules are normalized.
func encode(value any) string {
	data, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("guardrail: encode %T: %v", value, err))
	}
	return string(data)
}

// entryRecord returns the record that sets an entry, or that removes it if value is nil.
func entryRecord(r image.Resource, key string, value *string) record.Message {
	return record.Message{Record: &record.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: key, Value: value}}
}
