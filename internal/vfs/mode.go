package vfs

// RestrictedDir is the mode of a directory that holds cluster metadata, which includes SCRAM credentials and passwords in dynamic configs. Restricting the
// directory also protects the files that libraries create in it. The group retains access, for backup jobs and the fsGroup of a Kubernetes pod.
const RestrictedDir = 0o750
