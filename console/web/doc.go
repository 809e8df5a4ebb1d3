// Package web defines what the console's pages are built from: the request with its cluster connection, pages, actions with their previews, sorted lists
// and editors. A part of the console declares its Routes with these types, and package console authenticates the requests and serves the routes.
package web
