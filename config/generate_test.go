package config

import "flag"

var update = flag.Bool("update", false, "write docs/reference/configuration.md")
