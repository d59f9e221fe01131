package loadbalancer

import "github.com/hactl/hactl/phases/port/kube"

// FollowerRights returns the objects that let the unit of a control plane read the list of API servers.
func FollowerRights() []kube.Object { return grant() }
