package convert

import (
	"cmp"
	"errors"
	"fmt"
	"maps"

	"kvorum/metadatalog/dispensable"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/zkmode"
	"kvorum/migration/znode"
)

// config adds the config znode of a topic or broker. A topic always has one. A broker has one only if it has dynamic configs.
func (w *nodeCollector) config(r image.Resource) {
	switch err := zkmode.CheckResource(r); {
	case dispensable.Is(r):
	case err != nil:
		if w.im.Config(r) != nil {
			w.problem(fmt.Sprintf("/config (resource type %d)/%s", r.Type, r.Name), znode.Orphan, fmt.Errorf("%w: the config exists only in the metadata log", err))
		}
	case r.Type == image.ResourceBroker:
		path := znode.BrokerConfigsPath + "/" + znode.EntityNode(r.Name)
		w.brokerConfig(path, w.readableConfigs(path, r))
	case w.im.TopicByName(r.Name) == nil:
		w.gone(znode.TopicConfigPath(r.Name))
	default:
		path := znode.TopicConfigPath(r.Name)
		values := w.readableConfigs(path, r)
		w.want(Node{Path: path, Data: znode.EncodeConfig(values), always: true, same: sameConfig(values)})
	}
}

// readableConfigs returns the configs of a resource in their stored form. It omits and reports the values that brokers in ZooKeeper mode cannot use.
func (w *nodeCollector) readableConfigs(path string, r image.Resource) map[string]string {
	c := w.im.Config(r)
	if c == nil {
		return nil
	}
	values, readable := c.Values(), map[string]string{}
	for _, name := range sortedKeys(values) {
		text, err := zkmode.ConfigText(r.Type, name, values[name])
		if err != nil {
			w.problem(path, znode.Orphan, fmt.Errorf("%.200q exists only in the metadata log: %w", name, err))
			continue
		}
		readable[name] = text
	}
	return readable
}

func sameConfig(want map[string]string) func([]byte) bool {
	return func(data []byte) bool {
		have, err := znode.DecodeConfig(data)
		return err == nil && maps.Equal(have, want)
	}
}

// brokerConfig adds the config znode of a broker, with passwords encrypted.
func (w *nodeCollector) brokerConfig(path string, values map[string]string) {
	if len(values) == 0 {
		w.gone(path)
		return
	}
	o := w.o
	sealed, err := o.seal(values, nil)
	if err != nil {
		w.problem(path, znode.Blocking, err)
	}
	merged := func(data []byte) map[string]string {
		have, _ := znode.DecodeConfig(data) // A corrupt znode has no passwords to preserve.
		sealed, _ := o.seal(values, have)   // The error was reported above.
		return sealed
	}
	w.want(Node{
		Path: path, Data: znode.EncodeConfig(sealed),
		same:   func(data []byte) bool { return sameConfig(merged(data))(data) },
		update: func(data []byte) []byte { return znode.EncodeConfig(merged(data)) },
	})
}

// seal returns values with the passwords encrypted. A password keeps its text in have, the configs in the znode, if it is unchanged or cannot be
// encrypted. The result is therefore usable even if there is an error.
func (o WriteOptions) seal(values, have map[string]string) (sealed map[string]string, failure error) {
	for _, key := range sortedKeys(have) {
		if IsPassword(key) {
			o.Cipher = cmp.Or(o.Cipher, cipherOf(have[key]))
		}
	}
	sealed = maps.Clone(values)
	for _, key := range sortedKeys(values) {
		if !IsPassword(key) {
			continue
		}
		text, err := o.sealPassword(values[key], have[key])
		if err != nil {
			text, failure = have[key], fmt.Errorf("%.200q: %w", key, err)
		}
		if sealed[key] = text; text == "" {
			delete(sealed, key)
		}
	}
	return sealed, failure
}

func (o WriteOptions) sealPassword(password, stored string) (string, error) {
	if o.Secret == "" {
		return "", errors.New("the password cannot be encrypted without password.encoder.secret")
	}
	if old, err := DecodePassword(o.Secret, stored); err == nil && old == password && isGCM(cipherOf(stored)) == isGCM(o.Cipher) {
		return stored, nil
	}
	return encodePassword(o.Secret, o.Cipher, password, o.Random())
}
