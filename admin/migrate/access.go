package migrate

import "kvorum/admin/internal/conn"

// Access has the fields of [kvorum/admin.Access], which you should use instead.
//
// Unstable: Access can change in any release.
type Access = conn.Access
