package profile

import "github.com/hactl/hactl/phases/port/host"

// AllFiles returns the files of the profile, whether or not a cluster uses them.
func AllFiles() []host.Content { return allFiles() }
