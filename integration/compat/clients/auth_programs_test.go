//go:build processes

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"kvorum/config"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testoauth"
)

// runJavaAuth runs a case with the Java client. All cases share one JVM.
func runJavaAuth(ctx context.Context, driver *peer.Driver, e authCase) (denied, err error) {
	do := func(op, topic string, records int) func(context.Context) error {
		args := peer.Args{"bootstrap": e.Address, "topic": topic, "group": e.Name, "prefix": "record", "count": records, "pause": e.Pause,
			"timeoutMs": timeout.Milliseconds(), "properties": e.java()}
		return func(ctx context.Context) error { return driver.Do(ctx, op, args, nil) }
	}
	if err := concurrently(ctx, do("produce", e.Name, e.Records), do("consume", e.Name, e.Records)); err != nil {
		return nil, err
	}
	return do("produce", e.Forbidden, 1)(ctx), nil
}

// java returns the security properties for Apache Kafka's Java clients.
func (e authCase) java() map[string]string {
	p := map[string]string{"ssl.truststore.type": "PEM", "ssl.truststore.location": e.CA}
	if e.Certificate != "" {
		p["security.protocol"], p["ssl.keystore.type"], p["ssl.keystore.location"] = "SSL", "PEM", e.Certificate
		return p
	}
	p["security.protocol"], p["sasl.mechanism"] = "SASL_SSL", e.Mechanism
	switch e.Mechanism {
	case config.Plain:
		p["sasl.jaas.config"] = fmt.Sprintf(loginModules+`plain.PlainLoginModule required username="%s" password="%s";`, e.User, e.Password)
	case config.OAuthBearer:
		const line = loginModules + `oauthbearer.OAuthBearerLoginModule required clientId="%s" clientSecret="%s" scope="kafka";`
		p["sasl.jaas.config"] = fmt.Sprintf(line, testoauth.Client, testoauth.Secret)
		p["sasl.login.callback.handler.class"] = loginModules + "oauthbearer.OAuthBearerLoginCallbackHandler"
		p["sasl.oauthbearer.token.endpoint.url"] = e.provider
	default:
		p["sasl.jaas.config"] = fmt.Sprintf(loginModules+`scram.ScramLoginModule required username="%s" password="%s" tokenauth="%t";`,
			e.User, e.Password, e.delegated)
	}
	return p
}

// runKcatAuth runs a case with kcat, which produces all records without pausing.
func runKcatAuth(ctx context.Context, e authCase) (denied, err error) {
	kcat := func(ctx context.Context, stdin string, args ...string) (string, error) {
		options := []string{
			"security.protocol=sasl_ssl", "sasl.mechanisms=" + e.Mechanism, "sasl.username=" + e.User, "sasl.password=" + e.Password,
		}
		if e.Certificate != "" {
			options = []string{"security.protocol=ssl", "ssl.certificate.location=" + e.Certificate, "ssl.key.location=" + e.Certificate}
		}
		all := []string{"-b", e.Address}
		for _, option := range append(options, "ssl.ca.location="+e.CA) {
			all = append(all, "-X", option)
		}
		cmd := exec.CommandContext(ctx, "kcat", append(all, args...)...)
		var out, stderr bytes.Buffer
		cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &stderr
		err := cmd.Run()
		if err != nil || strings.Contains(stderr.String(), "Delivery failed") {
			err = errors.Join(err, errors.New(stderr.String()))
		}
		return out.String(), err
	}
	write := func(topic string, records int) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := kcat(ctx, strings.Repeat("record\n", records), "-P", "-t", topic)
			return err
		}
	}
	if err := concurrently(ctx, write(e.Name, e.Records), func(ctx context.Context) error {
		out, err := kcat(ctx, "", "-q", "-c", fmt.Sprint(e.Records), "-f", `%s\n`, "-X", "auto.offset.reset=earliest", "-G", e.Name, e.Name)
		if n := strings.Count(out, "\n"); err == nil && n != e.Records {
			err = fmt.Errorf("received %d records", n)
		}
		return err
	}); err != nil {
		return nil, err
	}
	return write(e.Forbidden, 1)(ctx), nil
}

// script is the path of a program in another language. The program takes the cases as a JSON argument and prints one outcome per line.
type script string

// runner returns a function that runs the script with the given interpreter.
func (s script) runner(interpreter string, env ...string) func(context.Context, []authCase) ([]outcome, error) {
	return func(ctx context.Context, all []authCase) (outcomes []outcome, err error) {
		tasks, err := json.Marshal(all)
		if err != nil {
			return nil, err
		}
		out, err := output(ctx, env, interpreter, string(s), string(tasks))
		for lines := json.NewDecoder(bytes.NewReader(out)); lines.More(); {
			var o outcome
			if err := lines.Decode(&o); err != nil {
				return outcomes, fmt.Errorf("%w in %s", err, out)
			}
			outcomes = append(outcomes, o)
		}
		return outcomes, err
	}
}
