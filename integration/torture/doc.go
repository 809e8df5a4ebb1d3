// Package torture tests a kvorum binary as a whole: secured clusters with all features, whose time-based settings are scaled so that they age within
// minutes, under real clients, operator actions and overlapping faults. docs/internals/torture.md explains how to run it and how to read a failure.
//
// A seed becomes a schedule in package plan. Package site runs the machines, workload the clients, and steps the schedule. Packages kit/history and
// oracle judge the result, and timeline records it.
package torture
