//go:build linux && e2e && soak

package e2e

import "testing"

const auditedServer = `apiServer:
  extraArgs:
  - {name: audit-policy-file, value: /etc/policy/audit.yaml}
  - {name: audit-log-path, value: /var/log/api/audit.log}
  extraVolumes:
  - {name: policy, hostPath: /etc/policy, mountPath: /etc/policy}
  - {name: log, hostPath: /var/log/api, mountPath: /var/log/api, pathType: DirectoryOrCreate}
`

// configure changes settings and the endpoint while clients use the cluster.
func (f *fleetLab) configure(t *testing.T) {
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	f.addAudit(t)
	f.file += "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n"

	t.Run("Refused", func(t *testing.T) {
		wrong := *f
		wrong.edit(t, "{podSubnet", "{serviceSubnet: 10.32.0.0/16, podSubnet")
		wrong.cluster(t, "apply --yes", 2, "cannot change networking.serviceSubnet")
		must(t, cp, "test", "!", "-e", "/etc/policy")
	})
	t.Run("Settings", func(t *testing.T) {
		const endpoint = "api.lab:6443"
		f.edit(t, f.Endpoint(), endpoint)
		underLoad(t, f.Lab, "new settings", 0, func() { f.change(t, "apply") })
		f.audits(t, "/first", "cp-1", "cp-2", "cp-3")
		must(t, worker, "grep", endpoint, "/etc/kubernetes/kubelet.conf")
		must(t, f.Node("cp-3"), "grep", endpoint, "/etc/kubernetes/admin.conf")
		kubectl(t, cp, "wait", "nodes", "--all", "--for=jsonpath={.status.capacity.pods}=50")
	})
}

func (f *fleetLab) addAudit(t *testing.T) {
	f.auditOnly(t, "/first")
	f.edit(t, "networking:", auditedServer+"networking:")
	f.edit(t, "hosts:\n", "files:\n- {from: audit.yaml, to: /etc/policy/audit.yaml, role: control-plane}\nhosts:\n")
}

func (f *fleetLab) auditOnly(t *testing.T, path string) {
	f.put(t, "audit.yaml", "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, nonResourceURLs: ["+path+"]}]")
}

// audits checks that each API server logs the requests for a path.
func (f *fleetLab) audits(t *testing.T, path string, planes ...string) {
	t.Helper()
	const script = `: >/var/log/api/audit.log; curl -sk https://127.0.0.1:6443$0; grep -q $0 /var/log/api/audit.log`
	for _, name := range planes {
		must(t, f.Node(name), "sh", "-ec", script, path)
	}
}
