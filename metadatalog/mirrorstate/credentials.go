package mirrorstate

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"kvorum/config/jaas"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// CredentialsResource holds the credentials of all mirrors, as one config per property with the name MIRROR/PROPERTY. A value that is too long for one
// config continues in MIRROR/PROPERTY/1, MIRROR/PROPERTY/2 and so on. All its values are secrets, which describe.IsSecretConfig recognizes by the slash.
var CredentialsResource = image.Resource{Type: image.ResourceController, Name: "mirror.credentials"}

// Credentials returns the stored credentials of a mirror.
func Credentials(im *image.Image, name string) mirror.Credentials {
	found := mirror.Credentials{}
	stored := storedCredentials(im, name)
	for key := range stored {
		property := strings.TrimPrefix(key, name+"/")
		if strings.Contains(property, "/") {
			continue
		}
		for part := 0; ; part++ {
			text, exists := stored[partKey(key, part)]
			if !exists {
				break
			}
			found[property] += text
		}
	}
	return found
}

// storedCredentials returns the configs of CredentialsResource that belong to a mirror.
func storedCredentials(im *image.Image, name string) map[string]string {
	c := im.Config(CredentialsResource)
	if c == nil {
		return nil
	}
	stored := c.Values()
	maps.DeleteFunc(stored, func(key, _ string) bool { return !strings.HasPrefix(key, name+"/") })
	return stored
}

func partKey(key string, part int) string {
	if part == 0 {
		return key
	}
	return key + "/" + strconv.Itoa(part)
}

func (d *decision) replaceCredentials(c mirror.Credentials) *errcode.Error {
	err := c.Validate()
	// An entry with placeholders may parse only after a broker has resolved them. The broker then validates it again.
	if entry, parseErr := jaas.Parse(c["sasl.jaas.config"]); err == nil && parseErr == nil {
		err = mirror.ValidateJAASOptions(entry.Options)
	}
	if err != nil {
		return invalid("Invalid client properties for the source: %s.", err)
	}
	d.storeCredentials(c)
	return nil
}

// storeCredentials writes the configs that change. Unlike an entry of a table, a property can be empty.
func (d *decision) storeCredentials(c mirror.Credentials) {
	next := make(map[string]string, len(c))
	for property, value := range c {
		for part := 0; part == 0 || value != ""; part++ {
			end := min(len(value), maxEntryBytes)
			for end < len(value) && !utf8.RuneStart(value[end]) { // Apache Kafka decodes each config as UTF-8.
				end--
			}
			next[partKey(d.name+"/"+property, part)], value = value[:end], value[end:]
		}
	}
	write := func(key string, value *string) {
		d.add(record.Message{Record: &record.ConfigRecord{
			ResourceType: int8(CredentialsResource.Type), ResourceName: CredentialsResource.Name, Name: key, Value: value,
		}})
	}
	stored := storedCredentials(d.Image, d.name)
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if _, retained := next[key]; !retained {
			write(key, nil)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(next)) {
		value := next[key]
		if old, found := stored[key]; !found || old != value {
			write(key, &value)
		}
	}
}
