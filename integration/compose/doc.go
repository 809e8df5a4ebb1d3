// Package compose runs the services of Docker Compose files as local processes, so that the files can be tested without a container engine. Each
// service gets its container's environment, its own address and persistent directories.
package compose
