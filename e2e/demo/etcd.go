//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

var highlyAvailable = demo{
	nodes:    nodes.Options{ControlPlanes: 3, Workers: 1},
	chapters: []chapter{(*stage).addLaptop, (*stage).create, (*stage).useApplication, (*stage).loseControlPlane, (*stage).repair},
	example:  "stacked",
}

// addLaptop boots a machine outside the cluster, whose shell begins where the cluster's file is.
func (s *stage) addLaptop(ctx context.Context) error {
	operator, err := laptop.Add(ctx, s.Lab, binary)
	if err != nil {
		return err
	}
	_, err = operator.Run(ctx, "sh", "-ec", `rm /root/.kube/config; echo "cd; PS1='laptop$ '" >/root/.bashrc`)
	return errors.Join(err, s.PodNetwork(ctx, podCIDR))
}

var kubernetesVersion = regexp.MustCompile(`kubernetesVersion: .*`)

// create applies the manual's file. The lab routes the pods itself, which saves the images of a pod network.
func (s *stage) create(ctx context.Context) error {
	example, err := os.ReadFile("docs/examples/" + s.demo.example + ".yaml")
	if err != nil {
		return err
	}
	settings := "kubernetesVersion: " + s.Versions().Kubernetes + "\nnetworking: {podSubnet: " + podCIDR + "}"
	file := kubernetesVersion.ReplaceAllString(laptop.Localize(s.Lab, string(example)), settings)
	file = strings.Replace(file, "podNetwork: flannel\n", "manifests: [shop.yaml]\n", 1) + s.demo.documents
	for name, text := range map[string]string{"cluster.yaml": file, "shop.yaml": application} {
		err := s.Node(laptop.Name).WriteFile(ctx, "/root/"+name, []byte(text), 0o600)
		if err != nil {
			return err
		}
	}
	s.say("The machines and one file become a cluster with an application.")
	return s.showAll(ctx, laptop.Name, "cat cluster.yaml", "hactl cluster apply --yes", "hactl cluster kubeconfig --merge")
}

// application answers with the name of its pod, at a port of every node.
const application = `apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: shop, image: "` + build.EchoImage + `"}]}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {type: NodePort, selector: {app: shop}, ports: [{port: 8080, nodePort: 30080}]}
`

func (s *stage) callApplication() string {
	return "curl -sm 2 " + cmp.Or(s.Node("worker-1"), s.Node("cp-1")).Address().String() + ":30080"
}

func (s *stage) useApplication(ctx context.Context) error {
	s.say("The application answers.")
	if err := s.await(ctx, laptop.Name, s.callApplication()); err != nil {
		return err
	}
	return s.showAll(ctx, laptop.Name, s.callApplication())
}

func (s *stage) loseControlPlane(ctx context.Context) error {
	lost := s.Node("cp-3")
	s.say("cp-3 loses its power.")
	if err := lost.PowerOff(ctx); err != nil {
		return err
	}
	began := time.Now()
	// The load balancer needs a moment to notice, and a client tries again.
	if err := s.await(ctx, laptop.Name, "kubectl annotate --overwrite --request-timeout=1s service shop written=now"); err != nil {
		return err
	}
	s.say("The API accepts a write %.1f s later, and the application still answers.", time.Since(began).Seconds())
	if err := s.showAll(ctx, laptop.Name, "kubectl scale deployment shop --replicas 3", s.callApplication()); err != nil {
		return err
	}
	s.say("cp-3 gets its power back.")
	if err := lost.Boot(ctx); err != nil {
		return err
	}
	return s.await(ctx, "cp-3", "kubectl get --raw /readyz --server https://"+lost.Address().String()+":6443")
}

func (s *stage) repair(ctx context.Context) error {
	comment := s.say("At night, a key of cp-2 is emptied, and someone deletes CoreDNS.")
	if _, err := s.Node("cp-2").Run(ctx, "sh", "-ec", ": >/etc/kubernetes/pki/sa.key; kubectl delete -n kube-system deployment coredns"); err != nil {
		return err
	}
	repair, err := s.show(ctx, laptop.Name, "hactl cluster repair --yes", 0)
	s.highlights = []scene{comment, repair}
	return err
}
