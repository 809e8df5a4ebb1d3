//go:build processes

package console

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/reassign"
)

// administration opens the broker, reassignment, transaction and security pages, and submits each of their forms.
func (s *shop) administration(t *testing.T, b *chromium, address string) {
	p := b.tab(t)
	host := p.enter(address)
	p.brokerPages(host)
	p.aclForms(host)
	p.userForms(host)
	p.quotaForms(host)
	s.transactionsPage(p, host)
	s.reassignmentsPage(p, host)
	p.checkNoErrors(host)
}

// click activates a link or a button without tabbing to it, which is slow on long forms, and waits for the next page.
func (p *tab) click(selector string) {
	p.Helper()
	p.awaitLoad(func() {
		p.text(fmt.Sprintf(`(e => (setTimeout(() => e.click()), e.tagName))(document.querySelector(%q))`, selector))
	})
}

// set replaces the values of form fields, given as pairs of name and value.
func (p *tab) set(fields ...string) {
	p.Helper()
	for i := 0; i < len(fields); i += 2 {
		p.text(fmt.Sprintf(`(e => (e.value = %q, ["input", "change"].forEach(type => e.dispatchEvent(new Event(type, {bubbles: true}))), ""))(
			document.querySelector(%q))`, fields[i+1], "main [name='"+fields[i]+"']"))
	}
}

// holds checks that a JavaScript expression is true on the current page.
func (p *tab) holds(expression string) {
	p.Helper()
	if p.text("String(!!("+expression+"))") != "true" {
		p.Errorf("%s is false on %s:\n%s", expression, p.text("location.href"), p.text("document.querySelector('main').innerText"))
	}
}

// accept is like confirm, but clicks the button.
func (p *tab) accept(texts ...string) {
	p.Helper()
	for _, text := range texts {
		p.holds(`document.querySelector("main").innerText.includes(` + strconv.Quote(text) + `)`)
	}
	p.click("form.confirm button")
}

// inspect waits until the current page contains text, and audits it.
func (p *tab) inspect(name, text string) {
	p.Helper()
	p.shows(text)
	p.auditPage(name)
}

const previewButton = ".editor .submit button"

func (p *tab) brokerPages(host string) {
	p.Helper()
	p.visit(host + "brokers")
	p.inspect("/brokers", "berlin-c")
	p.click("main tbody a")
	p.inspect("/brokers/ID", "page-views")
	p.holds(`parseFloat(document.querySelector("tr:has(a[href$='/topics/orders']) td").textContent.replace("≥", "")) > 0`)
	p.click("main a[href$='/configs']")
	p.inspect("/brokers/ID/configs", "Kafka default")
	p.click("main a[href$='/change']")
	p.fill(".config-filter input", "log.roll.ms")
	p.holds(`document.getElementById("config.log.roll.ms").checkVisibility() && !document.getElementById("config.log.retention.ms").checkVisibility()`)
	p.set("config.log.roll.ms", markup)
	p.click(previewButton)
	p.expectError("400 (Bad Request)")
	p.holds(`document.querySelector(".edited [aria-invalid]").value === ` + strconv.Quote(markup))
	p.auditPage("/brokers/ID/change")
	p.set("config.log.roll.ms", "3 d")
	p.click(previewButton)
	p.accept("log.roll.ms", "259200000", "3 d")
	p.shows("broker override")
}

func (p *tab) aclForms(host string) {
	p.Helper()
	p.visit(host + "security/create-acl")
	p.set("principal", "User:"+markup, "resource_type", "GROUP", "resource", markup)
	p.holds(`!document.querySelector("[value=WRITE]").checkVisibility() && (document.querySelector("[value=READ]").checked = true)`)
	p.auditPage("/security/create-acl")
	p.click(previewButton)
	p.accept("ALLOW User:" + markup + " READ on group:" + markup)
	p.inspect("/security/acls", markup)
	p.visit(host + "security/acls?q=onerror")
	p.click(".row-actions a")
	p.set("permission", "DENY")
	p.click(previewButton)
	p.accept("ALLOW User:"+markup, "DENY User:"+markup)
	p.visit(host + "security/acls?q=DENY")
	p.shows(markup)
	p.click(".row-actions button")
	p.accept("DENY User:" + markup)
	p.visit(host + "security/acls?q=onerror")
	p.shows("No names match")
}

func (p *tab) userForms(host string) {
	p.Helper()
	const password = "s3cr3t"
	hidden := `!(location.href + document.documentElement.outerHTML).includes("` + password + `")`
	p.visit(host + "security/create-user")
	p.set("user", markup, "password", password, "repeated", password)
	p.auditPage("/security/create-user")
	p.click(previewButton)
	p.holds(hidden)
	p.accept(markup, "SCRAM-SHA-256, SCRAM-SHA-512")
	p.inspect("/security/users", markup)
	p.click(".row-actions a[href*=onerror]")
	p.set("password", password+"2", "repeated", password+"2")
	p.click(previewButton)
	p.holds(hidden)
	p.accept("password of user " + markup)
	p.click("form[action*=onerror] button")
	p.accept("user " + markup)
	p.visit(host + "security/users?q=onerror")
	p.shows("No names match")
}

func (p *tab) quotaForms(host string) {
	p.Helper()
	p.visit(host + "security/quota")
	p.set("user", markup, "config.producer_byte_rate", "5 MiB")
	p.auditPage("/security/quota")
	p.click(previewButton)
	p.accept("user "+markup, "5242880")
	p.inspect("/security/quotas", "produce 5 MiB/s")
	p.click(".row-actions a[href*='user=%22']")
	p.set("config.producer_byte_rate", "6 MiB")
	p.click(previewButton)
	p.accept("5242880", "6291456")
	p.shows("produce 6 MiB/s")
	p.click("form:has([value^='user=%22']) button")
	p.accept("6291456")
	p.visit(host + "security/quotas?q=user+%22")
	p.shows("No names match")
}

func (s *shop) transactionsPage(p *tab, host string) {
	p.Helper()
	producer := s.newClient("refunds-1", kgo.TransactionalID(markup), kgo.TransactionTimeout(10*waitTimeout))
	if err := producer.BeginTransaction(); err != nil {
		p.Fatal(err)
	}
	if err := producer.ProduceSync(s.ctx, order(0, "invoices")).FirstErr(); err != nil {
		p.Fatal(err)
	}
	p.visit(host + "transactions")
	p.shows("invoices-0")
	p.inspect("/transactions", markup)
	p.visit(host + "clients?q=refunds-1")
	p.inspect("/clients", "refunds-1")
	p.click("tbody a")
	p.inspect("/clients/client", "InitProducerId")
	if err := producer.EndTransaction(s.ctx, kgo.TryCommit); err != nil {
		p.Fatal(err)
	}
}

// reassignmentsPage throttles a reassignment so that it stalls. It then lifts the throttle, so that the reassignment completes.
func (s *shop) reassignmentsPage(p *tab, host string) {
	p.Helper()
	check := func(_ any, err error) {
		p.Helper()
		if err != nil {
			p.Fatal(err)
		}
	}
	check(s.admin.CreateTopic(s.ctx, 1, 2, nil, "scans"))
	for range 6 {
		value := make([]byte, 900_000)
		check(rand.Read(value))
		check(s.client.ProduceSync(s.ctx, &kgo.Record{Topic: "scans", Value: value}).First())
	}
	cluster := admin.NewCluster(s.client, admin.Access{Timeout: waitTimeout})
	brokers, err := s.admin.ListBrokers(s.ctx)
	check(nil, err)
	moves, err := reassign.PlanMoves(s.ctx, cluster, map[string]map[int32][]int32{"scans": {0: brokers.NodeIDs()}})
	check(nil, err)
	check(reassign.Start(s.ctx, cluster, moves, 0, 1024))
	p.visit(host + "reassignments")
	p.inspect("/reassignments", "0 of 1")
	p.holds(`document.querySelector("main [data-follow]")`)
	check(nil, reassign.UnthrottleAll(s.ctx, cluster))
	p.shows("No partitions are being reassigned")
	p.visit(host + "balancer")
	p.inspect("/balancer", "advise")
	p.visit(host + "mirrors")
	p.inspect("/mirrors", "has no mirrors")
}
