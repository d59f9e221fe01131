//go:build linux && e2e

package e2e

import (
	"bytes"
	"flag"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/e2e/pages"
)

// A test runs the commands of a page in the lab, and replaces the following values:
//
//	10.0.0.11 … 19       the addresses of cp-1 … cp-9
//	10.0.0.21 … 29       the addresses of worker-1 …
//	10.0.0.31 … 39       the addresses of etcd-1 …
//	10.0.0.98, .99       the addresses of lb-1 and lb-2
//	10.0.0.100           the lab's spare address, for a virtual address
//	lb.example.com       the address of the lab's load balancer
//	laptop               the operator's machine
//	runner               a second such machine, for a CI job
//	the tutorial's image the lab's own application
//	--flag …             the value that an earlier command printed for --flag
//	token: …             the same in a file; also certificateKey, caCertHashes
//
// Commands run in /root, with admin.conf as KUBECONFIG; passphrases are typed.
const typed = "only for this test of hactl"

// page is a page of docs/ that a test runs.
type page struct {
	name   string
	test   string
	lab    *nodes.Lab
	blocks []pages.Block
	run    map[int]bool // by the line of the block

	mu      sync.Mutex
	printed map[string]string // by the flag
}

// openPage reads a page and enables ssh and scp between the nodes. When the test ends,
// it must have run all blocks that name it.
func openPage(t *testing.T, lab *nodes.Lab, name string) *page {
	t.Helper()
	p := borrowPage(t, lab, name, t.Name())
	t.Cleanup(func() {
		for _, b := range p.blocks {
			part := strings.Contains(flag.Lookup("test.run").Value.String(), "/")
			if b.Run(p.test) && !p.run[b.Line] && !t.Failed() && !part {
				t.Errorf("%s:%d names this test, but the test did not run it", name, b.Line)
			}
		}
	})
	return p
}

// borrowPage is openPage for a test that runs only some blocks, which name another test.
func borrowPage(t *testing.T, lab *nodes.Lab, name, test string) *page {
	t.Helper()
	data, err := os.ReadFile(path.Join("../docs", name))
	if err != nil {
		t.Fatal(err)
	}
	blocks, err := pages.Parse(string(data))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	p := &page{name: name, test: test, lab: lab, blocks: blocks, run: map[int]bool{}, printed: map[string]string{}}
	enableSSH(t, lab)
	return p
}

// section runs the blocks below a heading that name the test, in order. It ends the
// test if a command does not exit with the code on the page.
func (p *page) section(t *testing.T, heading string) {
	t.Helper()
	found := false
	for _, b := range p.blocks {
		if b.Section != heading || !b.Run(p.test) {
			continue
		}
		found, p.run[b.Line] = true, true
		if b.File != "" {
			p.write(t, b)
			continue
		}
		commands, err := b.Commands()
		if err != nil {
			t.Fatalf("%s: %v", p.name, err)
		}
		for _, c := range commands {
			p.command(t, c)
		}
	}
	if !found {
		t.Fatalf("%s has no block for %s below %q", p.name, p.test, heading)
	}
}

// atOnce is section with all commands started at the same time.
func (p *page) atOnce(t *testing.T, heading string) {
	t.Helper()
	var running sync.WaitGroup
	for _, b := range p.blocks {
		if b.Section != heading || !b.Run(p.test) {
			continue
		}
		p.run[b.Line] = true
		commands, err := b.Commands()
		if err != nil {
			t.Fatalf("%s: %v", p.name, err)
		}
		for _, c := range commands {
			text := p.fill(t, c.Text)
			for _, name := range c.Hosts {
				n := p.host(t, name)
				running.Go(func() { p.runOn(t, n, c, text) })
			}
		}
	}
	running.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// setInitResult sets the flags from an init that the page does not show.
func (p *page) setInitResult(r initResult) {
	p.printed["--token"], p.printed["--discovery-token-ca-cert-hash"], p.printed["--certificate-key"] = r.Join.Token, r.Join.CACertHash, r.CertificateKey
}

// joins returns the result of the page's init, for joins that the page does not show.
func (p *page) joins(t *testing.T, endpoint string) initResult {
	t.Helper()
	var r initResult
	r.Endpoint = endpoint
	r.Join.Token, r.Join.CACertHash, r.CertificateKey = p.printed["--token"], p.printed["--discovery-token-ca-cert-hash"], p.printed["--certificate-key"]
	if r.Join.Token == "" || r.Join.CACertHash == "" || r.CertificateKey == "" {
		t.Fatalf("%s: init did not print a complete join command", p.name)
	}
	r.Join.WorkerCommand = "hactl join " + r.Endpoint + " --token " + r.Join.Token + " --discovery-token-ca-cert-hash " + r.Join.CACertHash
	r.Join.ControlPlaneCommand = r.Join.WorkerCommand + " --control-plane --certificate-key " + r.CertificateKey
	return r
}

func (p *page) write(t *testing.T, b pages.Block) {
	t.Helper()
	for _, h := range b.Hosts {
		n := p.host(t, h)
		file, kind, isPart := strings.Cut(b.File, "#")
		if !path.IsAbs(file) {
			file = path.Join("/root", file)
		}
		text := p.fill(t, b.Text)
		if isPart {
			text = addToDocument(t, n, file, kind, text)
		}
		fatalIf(t, n.WriteFile(t.Context(), file, []byte(text), 0o600))
	}
}

// addToDocument returns a node's YAML file with more fields in the document of a kind.
func addToDocument(t *testing.T, n *nodes.Node, file, kind, fields string) string {
	t.Helper()
	data, err := n.ReadFile(t.Context(), file)
	fatalIf(t, err)
	line := "kind: " + kind + "\n"
	before, after, found := strings.Cut(string(data), line)
	if !found {
		t.Fatalf("%s has no %s:\n%s", file, kind, data)
	}
	return before + line + fields + after
}

func (p *page) host(t *testing.T, name string) *nodes.Node {
	t.Helper()
	n := p.lab.Node(strings.NewReplacer("laptop", laptop.Name, "runner", laptop.SecondName).Replace(name))
	if n == nil {
		t.Fatalf("%s: the lab has no %s", p.name, name)
	}
	return n
}

// command runs a command on all of its hosts at the same time.
func (p *page) command(t *testing.T, c pages.Command) {
	t.Helper()
	text := p.fill(t, c.Text)
	for i, line := range c.Output {
		c.Output[i] = p.addresses(t, line)
	}
	var running sync.WaitGroup
	for _, name := range c.Hosts {
		n := p.host(t, name)
		running.Go(func() { p.runOn(t, n, c, text) })
	}
	running.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

func (p *page) runOn(t *testing.T, n *nodes.Node, c pages.Command, text string) {
	argv, input := []string{"sh", "-c", text}, ""
	if slices.ContainsFunc(c.Output, func(line string) bool { return strings.HasPrefix(line, "Passphrase") }) {
		argv, input = []string{"script", "-qec", text, "/dev/null"}, typed+"\n"+typed+"\n"
	}
	if slices.ContainsFunc(c.Output, func(line string) bool { return strings.HasSuffix(line, "[y/N] y") }) {
		argv, input = []string{"script", "-qec", text, "/dev/null"}, "y\n"
		c.Output = slices.Clone(c.Output)
		for i, line := range c.Output { // the answer is typed ahead
			c.Output[i] = strings.Replace(line, "[y/N] y", "[y/N]…", 1)
		}
	}
	if n.Name() != laptop.Name {
		argv = append([]string{admin}, argv...)
	}
	command, err := n.Command(t.Context(), append([]string{"env", "-C", "/root", "TERM=dumb"}, argv...)...)
	if err != nil {
		t.Error(err)
		return
	}
	var out bytes.Buffer
	command.Stdin, command.Stdout, command.Stderr = strings.NewReader(input), &out, &out
	began := time.Now()
	if err := command.Run(); err != nil && command.ProcessState == nil {
		t.Error(err)
		return
	}
	printed := strings.ReplaceAll(out.String(), "\r", "")
	t.Logf("%s: %s# %s took %.1f s\n%s", p.name, n.Name(), text, time.Since(began).Seconds(), printed)
	if code := command.ProcessState.ExitCode(); code != c.Code {
		t.Errorf("exit code %d, want %d", code, c.Code)
	} else if line := c.Missing(printed); line != "" {
		t.Errorf("the page expects this line in that output:\n%s", line)
	}
	p.recordFlags(printed)
}

var printedFlag = regexp.MustCompile(`(--[a-z-]+)[ =]([^\s…-][^\s…]*)`)

// recordFlags stores the values of all flags that a command printed.
func (p *page) recordFlags(printed string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range printedFlag.FindAllStringSubmatch(printed, -1) {
		p.printed[f[1]] = f[2]
	}
}

var (
	documented = regexp.MustCompile(`\b10\.0\.0\.(\d+)\b`)
	leftOut    = regexp.MustCompile(`(--[a-z-]+)([ =])[a-z0-9:]*…`)
	inFile     = regexp.MustCompile(`(\w+)(: \[?"?)(?:sha256:)?…`)
)

// fill replaces the values on the page with the lab's.
func (p *page) fill(t *testing.T, text string) string {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	value := func(flag string) string {
		same := map[string]string{
			"token": "--token", "certificateKey": "--certificate-key",
			"caCertHashes": "--discovery-token-ca-cert-hash", "--ca-cert-hash": "--discovery-token-ca-cert-hash",
		}
		for _, name := range []string{flag, same[flag]} {
			if v := p.printed[name]; v != "" {
				return v
			}
		}
		t.Fatalf("%s: no command printed a value for %s, only for %v", p.name, flag, slices.Sorted(maps.Keys(p.printed)))
		return ""
	}
	for _, of := range []*regexp.Regexp{leftOut, inFile} {
		text = of.ReplaceAllStringFunc(text, func(found string) string {
			m := of.FindStringSubmatch(found)
			return m[1] + m[2] + value(m[1])
		})
	}
	return p.addresses(t, strings.ReplaceAll(text, "registry.k8s.io/e2e-test-images/agnhost:2.53 -- /agnhost netexec", build.EchoImage))
}

// addresses replaces the page's addresses with the lab's.
func (p *page) addresses(t *testing.T, text string) string {
	t.Helper()
	balancer, _, _ := strings.Cut(p.lab.Endpoint(), ":")
	text = strings.ReplaceAll(text, "lb.example.com", balancer)
	return documented.ReplaceAllStringFunc(text, func(found string) string {
		digits := documented.FindStringSubmatch(found)[1]
		if digits == "100" {
			return nodes.SpareAddress.String()
		}
		name := map[string]string{"98": "lb-1", "99": "lb-2"}[digits]
		if role := map[byte]string{'1': "cp-", '2': "worker-", '3': "etcd-"}[digits[0]]; len(digits) == 2 && role != "" {
			name = role + digits[1:]
		}
		address, err := nodes.AddressOf(name)
		if err != nil {
			t.Fatalf("%s: %s is not the address of a node: %v", p.name, found, err)
		}
		return address.String()
	})
}

// enableSSH lets all nodes log in to each other as root.
func enableSSH(t *testing.T, lab *nodes.Lab) {
	t.Helper()
	first := lab.Nodes()[0]
	must(t, first, "sh", "-c", "test -e /root/.ssh/id_ed25519 || ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519")
	key, err := first.ReadFile(t.Context(), "/root/.ssh/id_ed25519")
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.ParsePrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	for _, n := range lab.Nodes() {
		running.Go(func() {
			for file, data := range map[string][]byte{
				"id_ed25519": key, "authorized_keys": ssh.MarshalAuthorizedKey(signer.PublicKey()),
				"config": []byte("StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\n"),
			} {
				if err := n.WriteFile(t.Context(), path.Join("/root/.ssh", file), data, 0o600); err != nil {
					t.Error(err)
				}
			}
			if _, err := n.Run(t.Context(), "systemctl", "start", "ssh"); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
}
