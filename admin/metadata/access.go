package metadata

import "kvorum/admin/internal/conn"

// Access holds the settings for connecting to a cluster. It has the same fields as [kvorum/admin.Access].
type Access = conn.Access
