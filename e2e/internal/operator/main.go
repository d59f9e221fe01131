// Command operator is the lab's pod network, which behaves as Calico's operator does. Its chart is
// e2e/testdata/charts/network.
//
//	operator manage    fills in defaults of the Network, deploys the DaemonSet, and serves a webhook
//	operator agent     gives its node a CNI configuration, and routes to the other nodes
//
// It uses only the standard library, so that a test builds it in seconds.
package main

import (
	"fmt"
	"log"
	"os"
	"time"
)

func main() {
	roles := map[string]func(*client) func() error{"manage": newManager, "agent": newAgent}
	if len(os.Args) != 2 || roles[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: operator manage | agent")
		os.Exit(2)
	}
	api, err := newClient()
	if err != nil {
		log.Fatal(err)
	}
	for reconcile := roles[os.Args[1]](api); ; time.Sleep(time.Second) {
		if err := reconcile(); err != nil {
			log.Print(err)
		}
	}
}
