// Package mirror implements dual write (KIP-866), which keeps ZooKeeper up to date for as long as a rollback is possible. It also compares the
// contents of ZooKeeper with a metadata image. The migration driver passes each committed image to a Mirror. Package convert computes the znodes that
// the image requires, and package zk executes the writes, fenced by the controller's claim.
package mirror
