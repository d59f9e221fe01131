package node

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/templates/staticpod"
)

// readEtcdTuning reads a service's settings from its process, because drop-ins and their files can add any.
func (s *survey) readEtcdTuning(ctx context.Context) {
	var command, environ []string
	switch {
	case s.Etcd.StaticPod:
		pod, err := staticpod.Read(ctx, s.m.Host, config.ManifestsDir, etcdmember.PodName)
		if err != nil { // readEtcd has noted why
			return
		}
		command = slices.Concat(staticpod.Main(pod).Command, staticpod.Main(pod).Args)
		for _, variable := range staticpod.Main(pod).Env {
			environ = append(environ, variable.Name+"="+variable.Value)
		}
	case s.unit == etcdmember.UnitName:
		command, environ = s.processOf(ctx, etcdmember.UnitName)
	case s.Etcd.Service:
		command, environ = s.processOf(ctx, etcdservice.Unit)
	}
	if tuning := etcd.Tuning(command, environ); len(tuning) > 0 {
		s.EtcdTuning = tuning
	}
}

// processOf returns nothing for a unit that does not run.
func (s *survey) processOf(ctx context.Context, unit string) (command, environ []string) {
	pid, _ := s.probe(ctx, "systemctl", "show", "--property=MainPID", "--value", unit)
	words := func(file string) []string {
		data, _ := s.m.Host.ReadFile(ctx, "/proc/"+pid+"/"+file)
		return strings.FieldsFunc(string(data), func(r rune) bool { return r == 0 })
	}
	if pid == "" {
		return nil, nil
	}
	return words("cmdline"), words("environ")
}
