// Package features describes, upgrades and downgrades feature levels, such as metadata.version, for admin.
package features
