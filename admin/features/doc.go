// Package features describes, upgrades and downgrades feature levels, such as metadata.version (KIP-584). Call [Plan] and pass the changes to [Apply].
// Call [CheckDowngrade] before you install an earlier release of kvorum.
package features
