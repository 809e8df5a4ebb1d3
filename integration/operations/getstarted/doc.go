// Package getstarted runs the commands and programs in the README's introduction, the quick start and the client page, and compares their output with
// the output that the pages show. Only addresses, ports and directories are changed, and the binary under test replaces `go build` and `go run`.
//
// A page is read as a sequence of fenced code blocks. An sh block has commands, and a text block after it has their standard output. A block in any
// other language is a file, which the preceding text names: "Save this program as `Hello.java`:".
package getstarted
