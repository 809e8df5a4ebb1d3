package image

import (
	"fmt"
	"maps"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// setConfig sets one config, or removes it if the value is null. A resource without configs is removed from the image (ConfigurationsDelta).
func (d *Delta) setConfig(r *record.ConfigRecord) {
	resource := Resource{ResourceType(r.ResourceType), r.ResourceName}
	c := d.configs.get(resource)
	if c == nil || c.owner != d.owner {
		own := &ResourceConfig{Resource: resource, owner: d.owner, values: map[string]string{}}
		if c != nil {
			maps.Copy(own.values, c.values)
		}
		c = own
	}
	if r.Value != nil {
		c.values[r.Name] = *r.Value
	} else {
		delete(c.values, r.Name)
	}
	if len(c.values) == 0 {
		d.configs.delete(resource)
		return
	}
	d.configs.set(resource, c)
}

// setQuota sets or removes one quota of an entity, in the same way as setConfig.
func (d *Delta) setQuota(r *record.ClientQuotaRecord) error {
	entity, err := quotaEntity(r.Entity)
	if err != nil {
		return err
	}
	q := d.quotas.get(entity)
	if q == nil || q.owner != d.owner {
		own := &ClientQuota{Entity: entity, owner: d.owner, values: map[string]float64{}}
		if q != nil {
			maps.Copy(own.values, q.values)
		}
		q = own
	}
	if r.Remove {
		delete(q.values, r.Key)
	} else {
		q.values[r.Key] = r.Value
	}
	if len(q.values) == 0 {
		d.quotas.delete(entity)
		return nil
	}
	d.quotas.set(entity, q)
	return nil
}

// quotaEntity converts the parts of a record's entity to a QuotaEntity.
func quotaEntity(parts []record.QuotaEntity) (QuotaEntity, error) {
	var e QuotaEntity
	for _, p := range parts {
		name := QuotaName{Set: true, Default: true}
		if p.EntityName != nil {
			name = QuotaName{Set: true, Name: *p.EntityName}
		}
		switch p.EntityType {
		case record.QuotaUser:
			e.User = name
		case record.QuotaClientID:
			e.ClientID = name
		case record.QuotaIP:
			e.IP = name
		default:
			return e, fmt.Errorf("invalid entity type %q: must be user, client-id or ip", p.EntityType)
		}
	}
	if e == (QuotaEntity{}) {
		return e, fmt.Errorf("the quota has no entity")
	}
	return e, nil
}

// addACL rejects a duplicate ID, which Apache Kafka's controller treats as a fault.
func (d *Delta) addACL(r *record.AccessControlEntryRecord) error {
	if d.acls.get(r.ID) != nil {
		return fmt.Errorf("ACL with ID %s already exists", r.ID)
	}
	d.acls.set(r.ID, &ACL{
		ID:             r.ID,
		ResourceType:   r.ResourceType,
		ResourceName:   r.ResourceName,
		PatternType:    r.PatternType,
		Principal:      r.Principal,
		Host:           r.Host,
		Operation:      r.Operation,
		PermissionType: r.PermissionType,
	})
	return nil
}

func (d *Delta) removeACL(id kafka.UUID) error {
	if d.acls.get(id) == nil {
		return fmt.Errorf("ACL with ID %s not found", id)
	}
	d.acls.delete(id)
	return nil
}

func scramKeyOf(user string, mechanism int8) (scramKey, error) {
	switch m := ScramMechanism(mechanism); m {
	case ScramSHA256, ScramSHA512:
		return scramKey{m, user}, nil
	}
	return scramKey{}, fmt.Errorf("user %s: mechanism %d is neither SCRAM-SHA-256 (1) nor SCRAM-SHA-512 (2)", user, mechanism)
}

func (d *Delta) setScram(r *record.UserScramCredentialRecord) error {
	key, err := scramKeyOf(r.Name, r.Mechanism)
	if err != nil {
		return err
	}
	d.scram.set(key, &ScramCredential{
		User:       r.Name,
		Mechanism:  key.mechanism,
		Salt:       r.Salt,
		StoredKey:  r.StoredKey,
		ServerKey:  r.ServerKey,
		Iterations: r.Iterations,
	})
	return nil
}

func (d *Delta) removeScram(r *record.RemoveUserScramCredentialRecord) error {
	key, err := scramKeyOf(r.Name, r.Mechanism)
	if err != nil {
		return err
	}
	if d.scram.get(key) == nil {
		return fmt.Errorf("user %s has no credential for mechanism %d", r.Name, r.Mechanism)
	}
	d.scram.delete(key)
	return nil
}

func (d *Delta) setToken(r *record.DelegationTokenRecord) {
	d.tokens.set(r.TokenID, &DelegationToken{
		TokenID:             r.TokenID,
		Owner:               r.Owner,
		Requester:           r.Requester,
		Renewers:            orNil(r.Renewers),
		IssueTimestamp:      r.IssueTimestamp,
		MaxTimestamp:        r.MaxTimestamp,
		ExpirationTimestamp: r.ExpirationTimestamp,
	})
}
