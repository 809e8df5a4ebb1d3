// Package core implements the broker lifecycle as a state machine. It decides when the broker registers, what each heartbeat reports to the
// controllers, when the broker counts as running, and when it may shut down.
//
// Its shell, broker/lifecycle, feeds it events (responses, published metadata images, directory failures, shutdown requests and timer ticks) and
// carries out the effects.
//
//kvorum:pure
package core
