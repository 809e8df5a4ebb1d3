//go:build processes

package helm

import (
	"fmt"
	"slices"
	"strings"
)

// orders is the number of records that produceOrders writes.
const orders = 600

// client returns the command line that runs a kvorum command in a pod or outside Kubernetes.
type client func(command string) string

func (p pod) client(command string) string { return p.cli() + command }

// externalClient returns a client that connects from outside Kubernetes as the admin, and verifies the brokers' certificates with the file ca.crt.
func (k *kubernetes) externalClient(bootstrap string) client {
	k.Helper()
	k.write("password", k.secret("kvorum-admin", "password"))
	return func(command string) string {
		return "kvorum " + command + " -b " + bootstrap + " -X tls.ca=ca.crt -X user=admin -X pass=file:password"
	}
}

func orderRecords() (records []string) {
	for i := range orders {
		records = append(records, fmt.Sprintf("order-%04d", i))
	}
	return records
}

// produceOrders creates a topic and produces records to each of its 12 partitions.
func (k *kubernetes) produceOrders(c client, topic string, options ...string) {
	k.Helper()
	k.sh(c("topic create " + topic + " --partitions 12 " + strings.Join(options, " ")))
	var input strings.Builder
	for _, record := range orderRecords() {
		fmt.Fprintln(&input, record, record)
	}
	k.write("orders", input.String())
	k.sh(c("topic produce "+topic+` --format $'%k %v\n'`) + " < orders")
}

// checkOrders checks that a topic has exactly the records of produceOrders.
func (k *kubernetes) checkOrders(c client, topic string) {
	k.Helper()
	out := k.sh(c("topic consume " + topic + ` --offset :end --format $'%v\n'`))
	if got := slices.Sorted(slices.Values(strings.Fields(out))); !slices.Equal(got, orderRecords()) {
		k.Fatalf("topic %s has %d records, want the %d that were produced: %.200s", topic, len(got), orders, out)
	}
}
