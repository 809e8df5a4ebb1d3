// Package controllers connects a broker to the active controller. Discovery finds the active controller. Client sends it the broker's own requests
// and the requests forwarded for clients, and retries until an active controller responds.
package controllers
