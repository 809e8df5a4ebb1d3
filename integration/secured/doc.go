// Package secured tests clusters that use TLS and SASL on every connection: how they treat unauthenticated clients, users and nodes with wrong
// certificates, and that transactions work. integration/robustness injects faults into such clusters.
package secured
