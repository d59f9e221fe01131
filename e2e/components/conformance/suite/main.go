// Command suite is Kubernetes' e2e.test with the tests of SIG Network, and without most others,
// which would only make its build longer.
package main

import (
	"flag"
	"regexp"
	"testing"

	"k8s.io/kubernetes/test/e2e"
	"k8s.io/kubernetes/test/e2e/framework"
	_ "k8s.io/kubernetes/test/e2e/framework/debug/init" // prints the events and pods of a failed test
	_ "k8s.io/kubernetes/test/e2e/framework/node/init"  // checks the nodes after each test
	_ "k8s.io/kubernetes/test/e2e/network"
)

func main() {
	testing.Init()
	framework.RegisterCommonFlags(flag.CommandLine)
	framework.RegisterClusterFlags(flag.CommandLine)
	flag.Parse()
	framework.AfterReadingAllFlags(&framework.TestContext)
	testing.Main(regexp.MatchString, []testing.InternalTest{{Name: "TestE2E", F: e2e.RunE2ETests}}, nil, nil)
}
