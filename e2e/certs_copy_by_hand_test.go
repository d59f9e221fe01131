//go:build linux && e2e

package e2e

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/nodes"
)

// sharedNames are the files to copy by hand for stacked etcd.
var sharedNames = []string{"ca.crt", "ca.key", "sa.key", "sa.pub", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key"}

// TestCertsByHand copies the certificates to three control planes in three ways, and
// joins each without a certificate key. The subtests run in order.
func TestCertsByHand(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "certs", ControlPlanes: 4, LoadBalancers: 1})
	cp := lab.Node("cp-1")
	r := initialized(t, lab)
	p := openPage(t, lab, "node-by-node.md")
	p.setInitResult(r)
	before := fileState(t, cp)
	for _, sub := range []struct {
		name string
		run  func(t *testing.T, p *page, to *nodes.Node, r initResult)
		to   string
	}{
		{"Archive", byArchive, "cp-2"},
		{"Directory", byDirectory, "cp-3"},
		{"EverythingIsRefused", copiedByMistake, "cp-4"},
		{"Copy", byCopy, "cp-4"},
	} {
		if !t.Run(sub.name, func(t *testing.T) { sub.run(t, p, lab.Node(sub.to), r) }) {
			return
		}
	}
	network(t, lab)
	healthyMembers(t, cp, "cp-1", "cp-2", "cp-3", "cp-4")
	if diff := cmp.Diff(sharedFiles(t, cp), sharedFiles(t, lab.Node("cp-4"))); diff != "" {
		t.Errorf("the certificates differ: -cp-1 +cp-4\n%s", diff)
	}
	after := fileState(t, cp)
	for name := range before {
		if strings.HasPrefix(name, pkiDir) && before[name] != after[name] {
			t.Errorf("%s has changed on cp-1", name)
		}
	}
}

// withoutKey returns the join command for control planes without a certificate key.
func withoutKey(t *testing.T, r initResult) []string {
	t.Helper()
	words := strings.Fields(r.Join.ControlPlaneCommand)
	i := slices.Index(words, "--certificate-key")
	if i < 0 {
		t.Fatal("the command for control planes has no certificate key")
	}
	return slices.Delete(words, i, i+2)
}

// mustJoinWithoutKey joins the node with the certificates that it has.
func mustJoinWithoutKey(t *testing.T, n *nodes.Node, r initResult) {
	t.Helper()
	o := run(t, n, withoutKey(t, r)...)
	if o.code != 0 {
		t.Fatalf("join of %s: exit code %d after %.1f s\n%s%s", n.Name(), o.code, o.took.Seconds(), o.stdout, o.stderr)
	}
	t.Logf("%s joined in %.1f s", n.Name(), o.took.Seconds())
	checkSharedFiles(t, n)
}

// checkSharedFiles checks that a node has all shared files, and that only root can

// read the keys.
func checkSharedFiles(t *testing.T, n *nodes.Node) {
	t.Helper()
	for name, content := range sharedFiles(t, n) {
		if content == "" {
			t.Errorf("%s has no %s", n.Name(), name)
		}
	}
	if modes := must(t, n, "find", pkiDir, "-name", "*.key", "-perm", "/077"); modes != "" {
		t.Errorf("others can read private keys on %s:\n%s", n.Name(), modes)
	}
}

// sharedFiles returns the content of the shared files on a node.
func sharedFiles(t *testing.T, n *nodes.Node) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, name := range sharedNames {
		data, err := n.ReadFile(t.Context(), path.Join(pkiDir, name))
		if err != nil {
			t.Fatal(err)
		}
		found[name] = string(data)
	}
	return found
}

// byArchive checks what must be refused, and then follows the page.
func byArchive(t *testing.T, p *page, to *nodes.Node, r initResult) {
	const archive, passphrase = "/root/refused.age", "/root/passphrase"
	cp := p.lab.Node("cp-1")
	for _, n := range []*nodes.Node{cp, to} {
		if err := n.WriteFile(t.Context(), passphrase, []byte(typed+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ok(t, cp, "certs", "export", "--file", archive, "--passphrase-file", passphrase)
	copyFile(t, cp, archive, to, archive)
	if text := must(t, to, "head", "-c", "21", archive); text != "age-encryption.org/v1" {
		t.Errorf("the archive begins with %q", text)
	}
	if o := hactl(t, to, "certs", "import", archive, "--passphrase-file", passphrase, "--ca-cert-hash", "sha256:"+strings.Repeat("0", 64)); o.code != 5 {
		t.Errorf("import for another cluster's CA: exit code %d\n%s", o.code, o.stderr)
	}
	ok(t, to, "certs", "import", archive, "--passphrase-file", passphrase, "--dry-run")
	if o := run(t, to, "test", "-e", pkiDir+"/ca.key"); o.code == 0 {
		t.Error("a dry run installed the CA's key")
	}
	p.section(t, "As an archive")
	if text := ok(t, to, "certs", "import", archive, "--passphrase-file", passphrase); strings.Contains(text, "installed") {
		t.Errorf("the second import changed something:\n%s", text)
	}
	checkSharedFiles(t, to)
}

func byDirectory(t *testing.T, p *page, to *nodes.Node, r initResult) {
	cp := p.lab.Node("cp-1")
	ok(t, cp, "certs", "export", "--directory", handDir)
	copyDir(t, cp, handDir, to, handDir)
	ok(t, to, "certs", "import", handDir)
	mustJoinWithoutKey(t, to, r)
}

// copiedByMistake copies all certificates of the first control plane, including those
// of the node: first to a directory to import, then to /etc/kubernetes/pki.
func copiedByMistake(t *testing.T, p *page, to *nodes.Node, r initResult) {
	cp := p.lab.Node("cp-1")
	copyDir(t, cp, pkiDir, to, handDir)
	o := hactl(t, to, "certs", "import", handDir)
	if o.code != 5 {
		t.Errorf("import of everything: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	list := []string{"apiserver.crt", "apiserver.key", "apiserver-kubelet-client.crt", "front-proxy-client.crt", "etcd/server.crt", "etcd/peer.key", to.Address().String()}
	for _, want := range list {
		if !strings.Contains(o.stderr, want) {
			t.Errorf("the refusal does not name %s:\n%s", want, o.stderr)
		}
	}
	if o := run(t, to, "test", "-e", pkiDir+"/ca.key"); o.code == 0 {
		t.Error("the refused import installed ca.key")
	}

	copyDir(t, cp, pkiDir, to, pkiDir)
	o = run(t, to, withoutKey(t, r)...)
	if o.code == 0 || !strings.Contains(o.stderr, "apiserver.crt") || !strings.Contains(o.stderr, to.Address().String()) {
		t.Errorf("join with another node's certificates: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	must(t, to, "chmod", "644", pkiDir+"/ca.key")
	p.section(t, "Verify the files")
	// Run the fixes that it prints.
	for line := range strings.Lines(hactl(t, to, "certs", "verify").stdout) {
		if fix := strings.TrimSpace(line); strings.HasPrefix(fix, "rm ") || strings.HasPrefix(fix, "chmod ") {
			must(t, to, "sh", "-c", fix)
		}
	}
	ok(t, to, "certs", "verify")
	must(t, to, "rm", "-rf", pkiDir, handDir)
}

// byCopy follows the procedure of kubeadm's guide, which copies to one directory and
// then moves the files, and then that of the page.
func byCopy(t *testing.T, p *page, to *nodes.Node, _ initResult) {
	cp := p.lab.Node("cp-1")
	for _, name := range sharedNames {
		copyFile(t, cp, path.Join(pkiDir, name), to, path.Join(handDir, strings.ReplaceAll(name, "etcd/ca", "etcd-ca")))
	}
	if o := hactl(t, to, "certs", "verify", handDir); o.code != 1 || !strings.Contains(o.stdout, "it belongs at etcd/ca.key") {
		t.Errorf("verify of the guide's directory: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	must(t, to, "sh", "-ec", `mkdir -p /etc/kubernetes/pki/etcd; cd `+handDir+`
mv etcd-ca.crt /etc/kubernetes/pki/etcd/ca.crt
mv etcd-ca.key /etc/kubernetes/pki/etcd/ca.key
mv * /etc/kubernetes/pki/`)
	ok(t, to, "certs", "verify")
	must(t, to, "rm", "-rf", pkiDir, handDir)
	p.section(t, "With scp")
	checkSharedFiles(t, to)
}
