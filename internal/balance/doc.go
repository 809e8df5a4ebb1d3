// Package balance plans partition reassignments. The active controller and the admin client both describe the cluster to [Plan], and execute the moves
// that it returns.
//
// # Terms
//
// A broker's share of replicas, leaders or traffic is the average over the brokers that can take part, unless racks prevent that: with three replicas and
// three racks, the only broker of a rack holds every partition. Leaders are preferred leaders. Traffic is bytes in plus bytes out, including replication.
// A broker is uneven if it deviates from its share by more than the tolerance and, for a count, by at least one.
//
// # Algorithm
//
// The planner changes a copy of the assignment in rounds until a round changes nothing, and returns the net change of each partition. A round pursues
// the goals in priority order:
//
//  1. [RackPlacement], [ReplicationFactor] and [Drain] move each replica that has to move to the safest broker, and among those to the one that leaves
//     all loads most even.
//  2. [DiskUsage] takes a directory that is above the threshold down to five percentage points below it, with as few bytes as it can.
//  3. [ReplicaCount] moves replicas between the most uneven broker and its opposite. It chooses replicas whose bytes, traffic and leadership follow the
//     count, and whose topic is rare on the destination, so that the lower goals have little left to do.
//  4. [LeaderRacks] and [LeaderCount] reorder replicas. Only a partition without a replica in its leader racks is copied.
//  5. [NetworkTraffic] changes leaders first. It then moves the replicas with the most traffic per byte, and returns a quiet replica or leadership if the
//     counts require it.
//
// A leg is one change of leader or one replica move, and an exchange is the few legs that shift traffic between two brokers while keeping their counts
// even.
//
// The greedy search often copies more than necessary for traffic, or stops just short of the tolerance. Two passes therefore follow if the plan has
// moves. The first takes brokers away from the edge of the tolerance. The second reworks the plan by simulated annealing with a constant seed. If a pass
// changes the plan, the rounds start again.
//
// Bringing all brokers within the traffic tolerance is worth any copying, and the planner looks for the cheapest way. If it finds none, each move must be
// worth its bytes, so quiet replicas stay where they are.
//
// No goal may increase the violation of a higher goal, so the rounds end. The last round starts from the planned assignment and finds nothing, so the
// next plan is empty unless [Result.Staged] is set.
//
// # Stability
//
// The planner acts beyond the tolerance. It then aims for half of the tolerance if that needs little or no additional copying. Otherwise, replica counts
// end close to the edge, and traffic at three quarters of the tolerance if that costs at most a tenth more. The planner shifts traffic only if the gain
// exceeds the likely error of the rates, and ignores deviations below [Options.MinTraffic]. It does not start copying for a broker that the error in one
// partition's rate could have pushed out of the tolerance, by up to a quarter of the tolerance.
//
// The two passes after the greedy search never start a plan, because noise would then cause many more plans. If a caller executes only part of a plan, the
// next plan may therefore leave traffic uneven although the first plan did not. Callers should complete a plan that they have begun.
//
// The goals that even out load stop filling a disk ten percentage points below the threshold, unless the replica comes from a disk that is as full, so
// they do not refill a disk that DiskUsage has relieved.
//
// The planner has no memory. A caller that plans again after executing part of a plan sets [Partition.Former] to rule out that a replica is sent back.
//
// # Safety
//
// A partition is planned only if it has a live, in-sync leader, unless [Options.Force] is set. Replicas move only to live brokers that are neither draining
// nor cordoned. Each removed replica is replaced, so the ISR does not shrink, unless the caller asks for a lower replication factor. All arrivals on a broker
// must fit into its fullest directory before any departure frees space.
//
// No move increases a partition's largest number of replicas in one rack, or reduces its number of racks, unless no other placement exists. A drain waits for
// a broker in a better rack that is down, cordoned or full. A lost replica does not wait, and RackPlacement corrects its place later.
//
// # Determinism
//
// A plan depends only on the input, on every platform, so that a simulator seed can be replayed anywhere. The planner therefore does not iterate over maps
// or call math.Pow, math.Exp or math.Log, whose last bits depend on the CPU. A product that is added to something is wrapped in float64(), which keeps the
// compiler from fusing the two operations. This command must print nothing:
//
//	GOARCH=arm64 go build -gcflags=-S ./internal/balance 2>&1 | grep -E 'FN?M(ADD|SUB)D'
//
// # Cost
//
// A balanced cluster costs a few scans of its partitions. The search is heuristic, so a plan is not always the cheapest possible. Package
// balancetest computes a lower bound to compare it with.
//
// # Files
//
//	model.go                  the input and output types
//	plan.go                   the rounds; start here
//	state.go, topics.go       the plan under construction, and the rules for a permitted change
//	racks.go                  the rack rule, and the moves of RackPlacement
//	shares.go, diskspace.go   even shares, tolerances and disk limits
//	repair.go, place.go       RackPlacement, ReplicationFactor and Drain, and the choice of a destination
//	disks.go                  DiskUsage
//	counts.go, bytes.go       ReplicaCount and ReplicaBytes
//	leaders.go                LeaderRacks and LeaderCount
//	traffic.go, exchange.go   the greedy search for NetworkTraffic
//	refine.go, anneal.go      what the annealing may change, and the annealing itself
//	objective.go              what the annealing minimizes
//	violations.go             what remains wrong
//
//kvorum:pure
package balance
