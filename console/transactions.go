package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/admin/transactions"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

var transactionRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/transactions", API: "/transactions", Under: "Transactions", Live: web.Always, Title: web.Named("Transactions")},
			loadTransactions, showTransactions),
	},
}

const (
	// hangingPart and openPart are the keys in Problems for the search for hanging transactions and for the details of open transactions.
	hangingPart, openPart = "hanging", "open"
	// namedPartitions is the number of a transaction's partitions that its row names.
	namedPartitions = 5
)

// endedStates lists the states of a transactional ID without an open transaction.
var endedStates = []string{"Empty", "CompleteCommit", "CompleteAbort", "Dead"}

// transactionList is the data of the transactions page. Problems explains the parts that are incomplete.
type transactionList struct {
	// Transactions lists the open transactions, oldest first, and then the other transactional IDs.
	Transactions []transactionStatus    `json:"transactions"`
	Hanging      []transactions.Hanging `json:"hanging"`
	Problems     map[string]string      `json:"problems,omitempty"`
}

// transactionStatus is a transactional ID with its open transaction, if it has one.
type transactionStatus struct {
	transactions.ListedTransaction
	Open *transactions.Transaction `json:"open"`
	// Hanging is set if the ID's producer has a hanging transaction.
	Hanging bool `json:"hanging"`
}

func loadTransactions(v *web.Request) (transactionList, error) {
	list := transactionList{Problems: map[string]string{}}
	var searchErr error
	var searching sync.WaitGroup
	searching.Go(func() { list.Hanging, searchErr = transactions.FindHanging(v.Ctx, v.Cluster) })
	listed, err := transactions.List(v.Ctx, v.Cluster)
	open, describeErr := describeOpen(v, listed)
	searching.Wait()
	if listed == nil {
		return list, err
	}
	if err != nil {
		list.Problems[openPart] = "Some transactional IDs may be missing: " + briefly(err)
	} else if describeErr != nil {
		list.Problems[openPart] = "Some open transactions could not be described: " + briefly(describeErr)
	}
	if web.IsDenied(searchErr) {
		list.Problems[hangingPart] = "The search for hanging transactions skipped the topics on which you lack the READ permission."
	} else if searchErr != nil {
		list.Problems[hangingPart] = "The search for hanging transactions is incomplete: " + briefly(searchErr)
	}
	list.Hanging, list.Transactions = append([]transactions.Hanging{}, list.Hanging...), []transactionStatus{}
	hanging := map[int64]bool{}
	for _, h := range list.Hanging {
		hanging[h.ProducerID] = true
	}
	for _, t := range listed {
		status := transactionStatus{t, open[t.ID], hanging[t.ProducerID]}
		if status.Open != nil { // The description is more recent than the list.
			if status.State = status.Open.State; slices.Contains(endedStates, status.State) {
				status.Open = nil
			}
		}
		list.Transactions = append(list.Transactions, status)
	}
	now := time.Now()
	slices.SortStableFunc(list.Transactions, func(a, b transactionStatus) int { return cmp.Compare(b.ageMs(now), a.ageMs(now)) })
	return list, nil
}

// describeOpen describes the transactional IDs that have an open transaction.
func describeOpen(v *web.Request, listed []transactions.ListedTransaction) (map[string]*transactions.Transaction, error) {
	var ids []string
	for _, t := range listed {
		if !slices.Contains(endedStates, t.State) {
			ids = append(ids, t.ID)
		}
	}
	if len(ids) == 0 {
		return nil, nil // An empty list would describe all IDs.
	}
	described, err := transactions.Describe(v.Ctx, v.Cluster, ids...)
	open := map[string]*transactions.Transaction{}
	for i := range described {
		open[described[i].ID] = &described[i]
	}
	return open, err
}

// briefly describes an error that may have a line for each of thousands of partitions.
func briefly(err error) string {
	first, rest, more := strings.Cut(err.Error(), "\n")
	if more {
		first += fmt.Sprintf(" (and %d more)", strings.Count(rest, "\n")+1)
	}
	return first
}

// ageMs returns the age of the open transaction, or -1 if there is none.
func (t *transactionStatus) ageMs(now time.Time) int64 {
	if t.Open == nil || t.Open.StartedMs < 0 {
		return -1
	}
	return max(now.UnixMilli()-t.Open.StartedMs, 0)
}

func showTransactions(v *web.Request, list transactionList) markup.Part {
	var warnings markup.Parts
	for _, part := range []string{hangingPart, openPart} {
		if why := list.Problems[part]; why != "" {
			warnings = append(warnings, widget.Warning(why))
		}
	}
	now, open := time.Now(), 0
	for i := range list.Transactions {
		if !slices.Contains(endedStates, list.Transactions[i].State) {
			open++
		}
	}
	hanging := widget.Grouped(len(list.Hanging)).Text
	if list.Problems[hangingPart] != "" {
		hanging = "≥ " + hanging
	}
	return markup.Parts{
		widget.Stats(widget.StatOf("Transactional IDs", widget.Grouped(len(list.Transactions))), widget.StatOf("Open transactions", widget.Grouped(open)),
			widget.StatOf("Hanging transactions", hanging)),
		warnings, hangingTable(v, list.Hanging, now), transactionsTable(v, list.Transactions, now),
	}
}

func transactionsTable(v *web.Request, all []transactionStatus, now time.Time) markup.Part {
	var lines [][]markup.Part
	for i := range all {
		t := &all[i]
		timeout, partitions := int64(-1), markup.Part(widget.NumberOrDash(-1))
		if t.Open != nil {
			names := t.Open.Partitions
			text := strings.Join(names[:min(len(names), namedPartitions)], ", ")
			if more := len(names) - namedPartitions; more > 0 {
				text += fmt.Sprintf(" and %d more", more)
			}
			timeout, partitions = int64(t.Open.TimeoutMs), widget.Quantity{Text: widget.OrDash(text), Value: int64(len(names))}
		}
		lines = append(lines, []markup.Part{markup.Text(t.ID), t.badges(now), partitions, wholeSeconds(t.ageMs(now)), widget.Duration(timeout),
			markup.Number(t.ProducerID), widget.BrokerLinks([]int32{t.Coordinator})})
	}
	columns := append(widget.TextColumns("Transactional ID", "State", "Partitions"), widget.NumberColumns("Age", "Timeout", "Producer ID", "Coordinator")...)
	return v.Paging("").Table("Transactional IDs", "There are no transactional IDs that you may describe.",
		web.WithOptional(columns, "Timeout", "Producer ID", "Coordinator"), lines)
}

func (t *transactionStatus) badges(now time.Time) markup.Part {
	kind := "lead"
	if slices.Contains(endedStates, t.State) {
		kind = "quiet"
	} else if t.State == "Unknown" {
		kind = "bad"
	}
	badges := markup.Parts{widget.Badge(kind, t.State)}
	if t.Open != nil && t.ageMs(now) > int64(t.Open.TimeoutMs) {
		badges = append(badges, widget.Badge("warn", "past its timeout"))
	}
	if t.Hanging {
		badges = append(badges, widget.Badge("bad", "hanging"))
	}
	return badges
}

// wholeSeconds formats an age without its milliseconds, or a dash if it is negative (unknown).
func wholeSeconds(ms int64) widget.Quantity {
	if ms >= 0 && ms < 1000 {
		return widget.Quantity{Text: "< 1 s", Value: ms}
	}
	return widget.Duration(ms - max(ms, 0)%1000)
}

func hangingTable(v *web.Request, all []transactions.Hanging, now time.Time) markup.Part {
	if len(all) == 0 {
		return nil
	}
	var lines [][]markup.Part
	for _, h := range all {
		idle := int64(-1)
		if h.LastWriteMs >= 0 {
			idle = max(now.UnixMilli()-h.LastWriteMs, 0)
		}
		lines = append(lines, []markup.Part{widget.Link(h.Topic, "topics", h.Topic), widget.Badge("bad", "hanging"), markup.Number(h.Partition),
			markup.Number(h.StartOffset), markup.Number(h.ProducerID), markup.Number(int32(h.ProducerEpoch)), wholeSeconds(idle), widget.NumberOrDash(int64(h.Groups))})
	}
	columns := append(widget.TextColumns("Topic", "State"),
		widget.NumberColumns("Partition", "Start offset", "Producer ID", "Epoch", "Since last write", "Blocked groups")...)
	return markup.Parts{
		widget.Warning("A hanging transaction is open in a partition but unknown to its coordinator, and blocks `read_committed` consumers. Abort it with " +
			"`kvorum transaction abort --topic TOPIC --partition N --start-offset N`. A transaction also appears to hang if you lack the DESCRIBE " +
			"permission on its transactional ID."),
		v.Paging("hanging").Table("Hanging transactions", "", web.WithOptional(columns, "State", "Producer ID", "Epoch"), lines),
	}
}
