package preflight

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
)

func TestNetworkAdvice(t *testing.T) {
	for worker, ports := range map[bool]string{
		true:  "--permanent --add-port=10250/tcp &&",
		false: "--add-port=6443/tcp --add-port=10250/tcp --add-port=2379/tcp --add-port=2380/tcp &&",
	} {
		n := healthy(t)
		n.Worker = worker
		n.host.SetService("firewalld.service", host.ServiceStatus{Active: true})
		n.Proxy = func(r *http.Request) (*url.URL, error) {
			if r.URL.Hostname() != n.EndpointHost {
				return nil, nil
			}
			return url.Parse("http://token@proxy.example:3128")
		}
		var said string
		o := workflow.Options{Notify: func(e workflow.Event) { said += e.Reason + "\n" }}
		if err := workflow.Run(t.Context(), []workflow.Phase[Task]{JoinPhase()}, &n.Task, o); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{ports, "endpoint lb.example would be reached through the proxy proxy.example"} {
			if !strings.Contains(said, want) {
				t.Errorf("worker %t: %q is missing in:\n%s", worker, want, said)
			}
		}
	}
}

func TestReportKeepsActions(t *testing.T) {
	task := &Task{Host: hosttest.NewMemory(), EndpointHost: "api"}
	task.Resolve = func(context.Context, string) ([]netip.Addr, error) { return nil, nil }
	one := failure("ControlPlaneEndpoint", task.endpointResolves(t.Context()))
	for _, failures := range [][]Failure{{one}, {one, {Check: "Mem"}}} {
		actions := faults.FixesOf(&Report{Failures: failures}).Commands()
		if len(actions) != 2 || actions[1].Command != "echo 'ADDRESS api' >> /etc/hosts" {
			t.Errorf("got %+v", actions)
		}
	}
}

func TestANameThatCloudInitRemovesIsAWarning(t *testing.T) {
	const template = "/etc/cloud/templates/hosts.debian.tmpl"
	task := Task{Host: hosttest.NewMemory(), EndpointHost: "api.example"}
	for file, text := range map[string]string{"/etc/hosts": "# manage_etc_hosts\n10.0.0.100 api.example\n", template: ""} {
		if err := task.Host.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	warning, warns := errors.AsType[faults.WarningError](task.endpointLasts(t.Context()))
	if !warns || !strings.HasSuffix(warning.Error(), "echo '10.0.0.100 api.example' >> "+template) {
		t.Errorf("got %q", warning)
	}
}
