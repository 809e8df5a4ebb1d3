package cluster

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/cluster"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/output"
)

// maintenanceState is a broker's row in the overview of all brokers.
type maintenanceState struct {
	*reassign.Maintenance
	// Drained is set if other brokers lead, and are the preferred leaders of, all partitions that they can lead.
	Drained bool `json:"drained"`
	// SafeToStop is set if the status command would succeed for this broker.
	SafeToStop bool `json:"safe_to_stop"`
	// Marked is set if the broker has a maintenance mark that keeps the balancer from running its plans.
	Marked bool `json:"maintenance_mark,omitempty"`
}

func maintenanceStateOf(m *reassign.Maintenance) maintenanceState {
	drained := m.Replicas == 0 || m.Preferred == 0 && m.Leads <= len(m.Alone) && m.Replicas > len(m.Alone)
	return maintenanceState{Maintenance: m, Drained: drained, SafeToStop: checkStoppable(m) == nil}
}

// showAllMaintenance prints the maintenance state of every registered broker.
func showAllMaintenance(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, out *output.Printer) error {
	probe := balancing.Probe(ctx, c)
	defer probe()
	info, err := cluster.Describe(ctx, c)
	if err != nil {
		return err
	}
	states := []maintenanceState{}
	rows := [][]string{{"BROKER", "LIVE", "DRAINED", "SAFE TO STOP", "REPLICAS", "LEADER OF", "OFFLINE IF STOPPED", "UNDER MIN ISR IF STOPPED"}}
	for _, b := range info.Brokers {
		m := &reassign.Maintenance{Broker: b.ID, Alone: []string{}, Short: []string{}, Reordered: []reassign.Move{}}
		if b.Replicas > 0 {
			if m, err = reassign.PlanMaintenance(ctx, c, b.ID, true); err != nil {
				return err
			}
		}
		m.Live = b.Answers()
		s := maintenanceStateOf(m)
		s.Marked = annotate(b.ID, probe()).MaintenanceMark
		states = append(states, s)
		rows = append(rows, []string{strconv.Itoa(int(b.ID)), strconv.FormatBool(m.Live), strconv.FormatBool(s.Drained), strconv.FormatBool(s.SafeToStop),
			strconv.Itoa(m.Replicas), strconv.Itoa(m.Leads), strconv.Itoa(len(m.Alone)), strconv.Itoa(len(m.Short))})
	}
	if err := out.Print(cmd, states, rows); err != nil || !out.IsTable() {
		return err
	}
	for _, s := range states {
		if s.Marked {
			output.Fprintf(cmd.OutOrStdout(), "\nbroker %d has a maintenance mark: the balancer starts no moves until you run %s\n", s.Broker, endMaintenance(s.Broker))
		}
	}
	return nil
}
