package clustertest

import (
	"encoding/json"
	"net/netip"
	"regexp"
	"slices"

	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// Renumber gives a machine another address. Its node does not work until it has been told.
func (w *World) Renumber(name, address string) {
	m := w.Machines[name]
	w.byAddress[m.Addresses[0]] = &Machine{Off: true}
	m.Addresses, w.byAddress[address] = []string{address}, m
}

func (m *Machine) hasMoved() bool { return m.Address != "" && !slices.Contains(m.Addresses, m.Address) }

var anyAddress = regexp.MustCompile(`\d+\.\d+\.\d+\.\d+`)

func (p *process) setAddress() error {
	var moves []nodeinfo.Move
	err := json.Unmarshal(p.stdin, &moves)
	if err != nil || p.has("--dry-run") {
		return err
	}
	replace := func(texts ...*string) {
		for _, text := range texts {
			*text = anyAddress.ReplaceAllStringFunc(*text, func(old string) string {
				return nodeinfo.Successor(moves, netip.MustParseAddr(old)).String()
			})
		}
	}
	m := p.m
	replace(&m.Address, &m.Kubelet.Server, &m.Cluster.Server, &m.LoadBalancer.VirtualIP)
	if m.Role != nodeinfo.ControlPlane {
		return nil
	}
	data, err := rollout.Documents(p.Config)
	if err != nil {
		return err
	}
	text := string(data)
	replace(&text, &p.founder)
	docs, err := kubeadm.DecodeStored("the cluster's configuration", []byte(text))
	if err == nil {
		p.Config, p.planes[m.Address] = &docs.Init.Cluster, true
		p.Config.Default()
	}
	return err
}
