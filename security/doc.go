// Package security implements authorization and SCRAM credentials. It applies the rules of Apache Kafka's StandardAuthorizer to the ACLs in a
// metadata image, and derives SCRAM credentials from passwords.
//
// Brokers and controllers call it for every request. A forwarded request is authorized by the controller, for the client that originally sent it.
// Authorization is a pure function of the ACLs, the rules and the request.
//
//kvorum:pure
package security
