package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster/export"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/token"
)

// Exported is the result of ExportAnsible.
type Exported struct {
	Inventory string `json:"inventory"`
	Playbook  string `json:"playbook"`
}

// Text writes the result for people.
func (r *Exported) Text(w io.Writer) error {
	_, err := fmt.Fprintf(w, "To join and upgrade the workers: ansible-playbook -i %s %s\n", r.Inventory, r.Playbook)
	return err
}

// ExportAnsible creates a directory with an inventory, a playbook and what that uploads.
func ExportAnsible(ctx context.Context, in Input, dir string) (_ *Exported, err error) {
	files, err := export.Ansible(in.Spec)
	if err := errors.Join(err, checkNew(dir)); err != nil {
		return nil, err
	}
	in.warnOfOmitted()
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = os.RemoveAll(dir) // this run has created it
		}
	}()
	for name, content := range files {
		if err := createFile(ctx, filepath.Join(dir, name), func(w io.Writer) error {
			_, err := w.Write(content)
			return err
		}); err != nil {
			return nil, err
		}
	}
	return &Exported{filepath.Join(dir, "inventory.yaml"), filepath.Join(dir, "workers.yaml")}, in.copyBinaries(ctx, dir)
}

func (in Input) warnOfOmitted() {
	if fields := export.Omitted(in.Spec); len(fields) > 0 {
		in.Access.Notify(Event{Kind: workflow.Warning, At: time.Now(), Host: "export", Reason: "leaves out " + strings.Join(fields, ", ") + ": set those with your engine"})
	}
}

func (in Input) copyBinaries(ctx context.Context, dir string) error {
	var none error = faults.CodeUsage.Fault("the workers need hactl for Linux", nil, "name that build: --node-binary FILE")
	for _, arch := range []string{"amd64", "arm64"} {
		binary, err := in.Access.Binary(arch)
		if err != nil {
			continue
		}
		none = nil
		if err := createFile(ctx, filepath.Join(dir, export.BinaryPrefix+arch), func(w io.Writer) error {
			r, err := binary.Open()
			if err != nil {
				return err
			}
			_, err = io.Copy(w, r)
			return errors.Join(err, r.Close())
		}); err != nil {
			return err
		}
	}
	return none
}

// CloudInitInput is what ExportCloudInit needs beside the cluster's file.
type CloudInitInput struct {
	// URL serves this version of hactl for Arch.
	URL, Arch string
	TTL       time.Duration
}

func (c CloudInitInput) check() error {
	if u, err := url.Parse(c.URL); err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return faults.CodeUsage.Fault("--hactl-url is missing, or is not an HTTP or HTTPS URL without a login", nil,
			"put this build of hactl on a server that new machines can reach, and name its address")
	}
	if c.TTL <= 0 {
		return faults.CodeUsage.Fault("the token must expire", errors.New("user data stays readable on each machine"),
			"set a lifetime such as --ttl 2h")
	}
	return nil
}

// ExportCloudInit creates a bootstrap token, and returns user data that joins workers with it.
func ExportCloudInit(ctx context.Context, in Input, c CloudInitInput) (string, error) {
	if err := c.check(); err != nil {
		return "", err
	}
	binary, err := in.Access.Binary(c.Arch)
	if err != nil {
		return "", failure.On("a new worker", err)
	}
	f, err := fleet.Connect(ctx, in.Spec.Present(spec.ControlPlane), in.Access)
	if err != nil {
		return "", err
	}
	defer f.Close()
	invitation, err := in.inviteWorkers(ctx, f, c.TTL)
	if err != nil {
		return "", err
	}
	in.warnOfOmitted()
	for _, file := range in.Spec.FilesOf(spec.Host{Role: spec.Worker}) {
		f.Notify(Event{Kind: workflow.Warning, Host: "user data", Reason: "contains " + file.From + ", readable on each machine"})
	}
	data, err := export.CloudInit(in.Spec, invitation, export.Download{URL: c.URL, SHA256: binary.SHA256})
	if err != nil {
		return "", err
	}
	return data + "# " + app.ExpiryNote("The token", time.Now().Add(c.TTL), "export this file again") + "\n", nil
}

func (in Input) inviteWorkers(ctx context.Context, f *fleet.Fleet, ttl time.Duration) (i spec.Invitation, _ error) {
	state, err := observe.State(ctx, f, in.Spec, observe.Questions{})
	if err != nil {
		return i, err
	}
	if state.Cluster == nil {
		return i, faults.CodeFailed.Fault("no control plane can create a token", state.Unavailable,
			"create the cluster: hactl cluster apply", "or see what is wrong: hactl cluster status")
	}
	via := state.Cluster.Via
	i.Endpoint, i.CACertHash = export.Endpoint(in.Spec), state.Hosts[via].CACertHash
	if err := plan.Describes(in.Spec, state); err != nil {
		return i, err
	}
	created, err := fleet.Ask[token.Created](ctx, f.Host(via), "token", "create", "--ttl", ttl.String(), "--description", "cloud-init")
	if err != nil {
		return i, failure.On(via, err)
	}
	i.Token = config.Secret(created.Token)
	if _, _, valid := config.SplitToken(i.Token); !valid {
		return i, failure.On(via, errors.New("its answer has no valid token"))
	}
	return i, nil
}
