// Package broker runs one broker from startup to shutdown. The broker follows the metadata log, registers with the active controller, sends
// heartbeats, and applies each metadata image through its publishers.
//
// New assembles all components of a broker. A broker-only node fetches the metadata log into its own store (broker/metadata). A combined node
// receives the images of its local controller through the same loader.Source interface. The registrar (broker/lifecycle) takes the broker from
// registration to serving. The broker's own requests and forwarded client requests reach the active controller through broker/controllers.
package broker
