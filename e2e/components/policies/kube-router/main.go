// Command kube-router stands for kube-router's own main package, which the lab lays over this file; see
// e2e/build/policies.go. The imports keep what that package needs in go.mod.
package main

import (
	_ "github.com/cloudnativelabs/kube-router/v2/pkg/controllers/netpol"
	_ "github.com/cloudnativelabs/kube-router/v2/pkg/k8s/indexers"
	_ "k8s.io/client-go/informers"
	_ "k8s.io/client-go/tools/clientcmd"
)

func main() {}
