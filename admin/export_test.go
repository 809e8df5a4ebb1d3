package admin

import (
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Admin returns the clients of c.
func (c *Cluster) Admin() (*kgo.Client, *kadm.Client) { return c.conn.Client, c.conn.Admin }
