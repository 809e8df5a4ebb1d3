//go:build processes

package tools

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestCommandsOnSecuredApacheKafka uses kvorum's commands to administer an Apache Kafka node that requires TLS and SASL. It checks that the changes
// take effect for the node's clients.
func TestCommandsOnSecuredApacheKafka(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	node := startSecured(ctx, t, cluster.FormatSingleApache(ctx, t, kit, kit.StartDriver(t), nil))
	binary, home := cluster.Binary(t), t.TempDir()
	run := func(stdin, args string) (output string, code int) {
		cmd := exec.CommandContext(ctx, binary, strings.Fields(args)...)
		cmd.Env = append(os.Environ(), "HOME="+home, "XDG_CONFIG_HOME="+home, "PASSWORD=of orders", "VISUAL=",
			"EDITOR=sed -i s/threads=2/threads=3/")
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		if err != nil && !errors.As(err, new(*exec.ExitError)) {
			t.Fatalf("kvorum %s: %v", args, err)
		}
		return string(out), cmd.ProcessState.ExitCode()
	}
	trusted := regexp.MustCompile(`ssl.truststore.location=(.*)`).FindStringSubmatch(readFile(t, node.config))[1]
	asOrders := " -b " + node.address + " -X tls.ca=" + trusted + " -X user=orders -X pass=env:PASSWORD"
	if output, code := run("", "profile create closed -b "+node.address+" --command-config "+node.config); code != 0 {
		t.Fatal(output)
	}
	token := ""
	for _, c := range []struct {
		args string
		code int
		want string // substring of the output
	}{
		{"topic create orders -p 1", 0, "orders: created"},
		{"user create orders --password=env:PASSWORD", 0, "orders: created"},
		{"user list", 0, "SCRAM-SHA-512"},
		{"user create orders --generate", 1, "already exists"},
		{"acl check User:orders --produce topic:orders", 2, "no ACL allows it"},
		{"topic produce orders" + asOrders, 1, ""},
		{"acl create --allow User:orders --produce topic:orders", 0, "ALLOW User:orders WRITE on topic:orders: created"},
		{"acl check User:orders --produce topic:orders", 0, "yes"},
		{"topic produce orders" + asOrders, 0, "Produced to partition 0"},
		{"topic consume orders -o start:end" + asOrders, 1, "uthorization"},
		{"acl list topic:orders -o json", 0, `"principal": "User:orders"`},
		{"acl create --deny User:orders --operation write topic:ord* --host 127.0.0.1", 0, "DENY User:orders WRITE on topic:ord* from 127.0.0.1: created"},
		{"acl check User:orders --produce topic:orders --host 127.0.0.1", 2, "DENY User:orders WRITE on topic:ord* from 127.0.0.1"},
		{"topic produce orders" + asOrders, 1, ""},
		{"acl delete --allow User:orders --deny User:orders", 0, "deleted"},
		{"acl list", 0, "no matching ACLs found"},
		{"quota set --user orders producer_byte_rate=10MB --dry-run", 0, "would set producer_byte_rate=10MB"},
		{"quota set --user orders producer_byte_rate=10MB", 0, "user orders: producer_byte_rate=10MB is set"},
		{"quota list --user orders", 0, "10000000"},
		{"quota delete --user orders", 0, "producer_byte_rate removed"},
		{"token create -o json", 0, `"owner": "User:admin"`},
		{"token list", 0, "User:admin"},
		{"token renew TOKEN --by 1h", 0, "expires 20"},
		{"token expire TOKEN", 0, "expires 20"},
		{"token create --owner User:orders", 0, "User:orders"},
		{"group list", 0, "GROUP"},
		{"cluster info", 0, "metadata.version"},
		{"cluster brokers", 0, "up"},
		{"topic create test-a test-b -p 1", 0, "test-b: created"},
		{"topic list test-* -o json", 0, `"test-a"`},
		{"topic describe test-?", 0, "test-b"},
		{"topic delete test-* --yes", 0, "test-a: deleted"},
		{"topic consume ord* -o :end --filter value*=reco --for 1m -f %v\\n", 0, "a record"},
		{"topic analyze orders --for 1m", 0, "orders"},
		{"topic clone orders copied --dry-run", 0, "would be created"},
		{"topic clone orders copied", 0, "created"},
		{"group seek billing --to start --topics orders", 0, "orders"},
		{"group clone billing audit --dry-run", 0, "offset"},
		{"group clone billing audit --topics orders=copied", 0, "record"},
		{"group offset-delete audit --topic cop*", 0, "DELETED"},
		{"cluster config set log.cleaner.threads=2", 0, "altered"},
		{"cluster config edit --yes", 0, "altered"},
		{"cluster config describe", 0, "log.cleaner.threads"},
		{"compat kafka-acls --bootstrap-server " + node.address + " --command-config " + node.config + " --list", 0, ""},
		{"user password orders --generate", 0, "password: "},
		{"user delete orders", 0, "orders: deleted"},
		{"user list", 0, "no users found"},
	} {
		args := strings.ReplaceAll(c.args, "TOKEN", token)
		var output string
		var code int
		for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) { // an Apache Kafka broker applies a change after the response
			output, code = run("a record\n", args)
			if code == c.code && strings.Contains(output, c.want) || time.Now().After(deadline) {
				break
			}
		}
		if code != c.code || !strings.Contains(output, c.want) {
			t.Errorf("kvorum %s: exit status %d, want %d and %q; output:\n%s", args, code, c.code, c.want, output)
		}
		if strings.Contains(output, "of orders") || strings.Contains(output, "may not be in effect yet") {
			t.Errorf("kvorum %s: unexpected output %s", args, output)
		}
		if found := regexp.MustCompile(`"token_id": "([^"]+)"`).FindStringSubmatch(output); found != nil {
			token = found[1]
		}
	}
	node.Stop(t)
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
