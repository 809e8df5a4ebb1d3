// Deprecated: Remove the replace directive that refers to this directory.
module github.com/minio/minlz

go 1.26.0
