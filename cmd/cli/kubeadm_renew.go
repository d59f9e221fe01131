package cli

import (
	"io"
	"strings"

	"github.com/hactl/hactl/app/certs"
)

// longNames are kubeadm's names of the certificates, which scripts look for in its output.
var longNames = map[string]string{
	"admin.conf":               "certificate embedded in the kubeconfig file for the admin to use and for kubeadm itself",
	"apiserver":                "certificate for serving the Kubernetes API",
	"apiserver-etcd-client":    "certificate the apiserver uses to access etcd",
	"apiserver-kubelet-client": "certificate for the API server to connect to kubelet",
	"controller-manager.conf":  "certificate embedded in the kubeconfig file for the controller manager to use",
	"etcd-healthcheck-client":  "certificate for liveness probes to healthcheck etcd",
	"etcd-peer":                "certificate for etcd nodes to communicate with each other",
	"etcd-server":              "certificate for serving etcd",
	"front-proxy-client":       "certificate for the front proxy client",
	"scheduler.conf":           "certificate embedded in the kubeconfig file for the scheduler manager to use",
	"super-admin.conf":         "certificate embedded in the kubeconfig file for the super-admin",
}

type renewAsKubeadm struct {
	*certs.RenewResult
	all bool
}

// Text writes the lines that scripts look for.
func (r renewAsKubeadm) Text(w io.Writer) error {
	if r.DryRun != nil || r.Requests != nil {
		return r.RenewResult.Text(w)
	}
	var lines strings.Builder
	for _, it := range r.Items {
		switch name := longNames[it.Name]; {
		case name == "":
		case it.State == "renewed":
			lines.WriteString(name + " renewed\n")
		case it.State == "absent":
			lines.WriteString("MISSING! " + name + "\n")
		}
	}
	if r.all && len(r.Restarted) == 0 {
		lines.WriteString("\nDone renewing certificates. You must restart the kube-apiserver, kube-controller-manager, kube-scheduler and etcd, so that they can use the new certificates.\n")
	} else if r.all {
		lines.WriteString("\nDone renewing certificates.\n")
	}
	if _, err := io.WriteString(w, lines.String()); err != nil {
		return err
	}
	return r.RenewResult.Text(w)
}
