//go:build processes

package security

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
)

// TestExternalSecrets rotates, loses and restores a password that a config provider supplies to the README's cluster.
func TestExternalSecrets(t *testing.T) {
	t.Parallel()
	const (
		usersKey = "listener.name.clients.plain.sasl.jaas.config"
		module   = "org.apache.kafka.common.security.plain.PlainLoginModule required "
		client   = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.location=authorities/ca.pem\n"
	)
	ctx, secrets := t.Context(), t.TempDir()
	d := cluster.FormatReference(ctx, t, cluster.Binary(t), nil)
	write := func(dir, name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	providers := "\nconfig.providers=dir\nconfig.providers.dir.class=" + config.DirectoryProvider + "\nconfig.providers.dir.param.allowed.paths=" + secrets + "\n"
	for _, n := range d.Nodes {
		write(n.Dir, "server.properties", d.On(n).Must(ctx, "cat server.properties")+providers+
			"listener.name.clients.sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN\n"+usersKey+"="+module+"user_orders=static;\n")
	}
	d.Start(ctx)
	broker, password := d.Nodes[0].Client, "${dir:"+secrets+":orders}"
	configs := "kvorum compat kafka-configs --bootstrap-server " + broker + " --command-config admin.properties --entity-type brokers --entity-name 1 "
	fails := func(line, want string) {
		t.Helper()
		err := cluster.Until(ctx, time.Minute, func(context.Context) error {
			out, err := d.Run(ctx, line)
			if err == nil || !strings.Contains(out+err.Error(), want) || strings.Contains(out+err.Error(), "hunter2") {
				return errors.Join(errors.New(out), err)
			}
			return nil
		})
		if err != nil {
			t.Fatalf("%s should fail with %q: %v", line, want, err)
		}
	}
	// The command can continue with any broker, so all brokers get the same users.
	setUsers := func() {
		for _, id := range []string{"1", "2", "3"} {
			d.Must(ctx, strings.Replace(configs, "name 1", "name "+id, 1)+"--alter --add-config-file users.properties")
		}
	}
	list := "kvorum topic list -b " + broker + " --command-config "
	write(d.Dir, "users.properties", usersKey+"="+module+`user_orders="`+password+`" user_billing=literal;`)
	write(d.Dir, "plain.properties", client)
	write(d.Dir, "orders.properties", client+providers+"sasl.jaas.config="+module+`username=orders password="`+password+`";`)
	write(d.Dir, "jaas.conf", "KafkaClient { "+module+"username=billing password=literal; };")

	fails(configs+"--alter --add-config-file users.properties", "no such file")
	write(secrets, "orders", "hunter2\n")
	setUsers()
	d.Await(ctx, list+"orders.properties", "")
	d.Await(ctx, "kvorum compat kafka-topics --list --bootstrap-server "+broker+" --command-config orders.properties", "")
	fails(configs+"--alter --add-config 'listener.name.clients.ssl.keystore.location="+password+"'", "details are omitted")
	write(d.Dir, "wrong.properties", client+providers+"sasl.mechanism="+password)
	fails(list+"wrong.properties", "[hidden]")

	// Any change makes the broker resolve its configs again.
	d.Must(ctx, "rm "+secrets+"/orders")
	write(secrets, "size", "2000")
	d.Must(ctx, configs+"--alter --add-config 'message.max.bytes=${dir:"+secrets+":size}'")
	fails("kvorum cluster health", "broker 1 cannot resolve the dynamic config "+usersKey)
	for _, old := range []string{"hunter2", "static", password} {
		write(d.Dir, "password", old)
		fails(list+"plain.properties -X user=orders -X pass=file:password", "uthenticat")
	}
	d.Must(ctx, "KAFKA_OPTS=-Djava.security.auth.login.config=jaas.conf "+list+"plain.properties")
	d.Await(ctx, configs+"--describe", "message.max.bytes=${dir:")

	write(secrets, "orders", "rotated")
	setUsers()
	d.Await(ctx, list+"orders.properties", "")
	d.AwaitHealthy(ctx)
}
