package guardrail

import (
	"slices"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

const (
	// MaxTopics is the maximum number of topic names in one request.
	MaxTopics = 1000
	// maxDocumentBytes limits a request before it is decoded. It is enough for MaxTopics names of the maximum length.
	maxDocumentBytes = 256 << 10
)

// Change is the document of an AlterGuardrails request. Exactly one of Set, Delete and Owner is set. The response has no document.
type Change struct {
	// Set creates a rule, or replaces the rule with the same name.
	Set *Rule `json:"set,omitempty"`
	// Delete is the name of a rule to delete.
	Delete string `json:"delete,omitempty"`
	// Owner is a principal that becomes the owner of Topics.
	Owner        string   `json:"owner,omitempty"`
	Topics       []string `json:"topics,omitempty"`
	ValidateOnly bool     `json:"validate_only,omitempty"`
}

// Subject returns the subject of the request for the audit log: the name of the rule, or the new owner. It is empty if nothing changes.
func (c *Change) Subject() string {
	switch {
	case c.ValidateOnly:
		return ""
	case c.Set != nil:
		return c.Set.Name
	}
	return c.Delete + c.Owner
}

// ReadChange decodes an AlterGuardrails request.
func ReadChange(subject string, document []byte) (*Change, *errcode.Error) {
	c := new(Change)
	if err := readDocument("AlterGuardrails", document, c); err != nil {
		return nil, err
	}
	operations := slices.DeleteFunc([]bool{c.Set != nil, c.Delete != "", c.Owner != ""}, func(set bool) bool { return !set })
	if len(operations) != 1 || subject != c.Subject() {
		return nil, errcode.New(errcode.InvalidRequest, "An AlterGuardrails request must have exactly one operation, which must match its subject.")
	}
	return c, nil
}

func readDocument(api string, document []byte, into any) *errcode.Error {
	if err := decode(document, into); err != nil {
		return errcode.New(errcode.InvalidRequest, "Invalid %s document: %s", api, shorten(err.Error()))
	}
	return nil
}

// Records validates the change and returns its records. There are none if the cluster is already in the requested state.
func (c *Change) Records(im *image.Image) ([]record.Message, *errcode.Error) {
	switch {
	case c.Set != nil:
		return setRule(im, *c.Set)
	case c.Owner != "":
		return setOwner(im, ownerName(withPrincipalType(c.Owner)), c.Topics)
	case !slices.Contains(Names(im), c.Delete):
		return nil, notFound(c.Delete)
	}
	return []record.Message{entryRecord(rulesResource, c.Delete, nil)}, nil
}

func notFound(name string) *errcode.Error {
	return errcode.New(errcode.ResourceNotFound, "guardrail %s not found", shorten(name))
}

func setRule(im *image.Image, r Rule) ([]record.Message, *errcode.Error) {
	r, err := Normalize(r)
	if err != nil {
		return nil, errcode.New(errcode.InvalidRequest, "%s", err)
	}
	name := r.Name
	r.Name = "" // The key holds the name.
	value := encode(r)
	switch old, exists := im.ConfigValue(rulesResource, name); {
	case old == value:
		return nil, nil
	case !exists && len(Names(im)) >= MaxRules:
		return nil, errcode.New(errcode.InvalidRequest, "cannot create guardrail %s: the cluster has reached the limit of %d guardrails", name, MaxRules)
	}
	return []record.Message{entryRecord(rulesResource, name, &value)}, nil
}

func setOwner(im *image.Image, owner string, topics []string) (records []record.Message, _ *errcode.Error) {
	if len(topics) == 0 || len(topics) > MaxTopics {
		return nil, errcode.New(errcode.InvalidRequest, "a request must set the owner of 1 to %d topics, not %d", MaxTopics, len(topics))
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		t := im.TopicByName(name)
		if t == nil {
			return nil, errcode.New(errcode.UnknownTopicOrPartition, "topic %s not found", shorten(name))
		}
		if Owner(im, t.ID) != owner {
			records = append(records, ownerRecord(t.ID, owner))
		}
	}
	return records, nil
}
