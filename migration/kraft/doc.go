// Package kraft plans the migration of a KRaft cluster from Apache Kafka controllers to kvorum controllers, and back. NewPlan returns the steps and
// the findings that block them. Compare checks that the running controllers have all the metadata of the previous ones. The package does no I/O;
// package admin/migrate collects the input. Package admin/metadata transfers the metadata itself.
package kraft
