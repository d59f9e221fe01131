package usercopy

import (
	"context"
	"path"
	"strings"

	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/shell"
)

// fileLimit is how much of a user's file is read, in bytes.
const fileLimit = 1 << 20

// user is someone who may run kubectl on this machine.
type user struct {
	name, home string
	// needsSudo says that the reader of the advice is not root.
	needsSudo bool
}

// users returns root, and the one who has started this process with sudo.
func users(ctx context.Context, on host.Host) []user {
	name := sudoUser(ctx, on)
	root := user{name: "root", home: "/root", needsSudo: name != ""}
	if name == "" {
		return []user{root}
	}
	// An account from a directory service is not in /etc/passwd.
	entry, _ := on.Probe(ctx, "getent", "passwd", "--", name)
	const homeField = 5 // passwd(5)
	fields := strings.Split(string(entry), ":")
	if len(fields) <= homeField || !path.IsAbs(fields[homeField]) || fields[homeField] == root.home {
		return []user{root}
	}
	return []user{root, {name: name, home: fields[homeField], needsSudo: true}}
}

// sudoUser returns "" if root has started this process.
func sudoUser(ctx context.Context, files host.Files) string {
	environ, _ := files.ReadFile(ctx, "/proc/self/environ") // without it, only root is known
	for variable := range strings.SplitSeq(string(environ), "\x00") {
		if name, found := strings.CutPrefix(variable, "SUDO_USER="); found && name != "root" {
			return name
		}
	}
	return ""
}

// userFile is a user's ~/.kube/config.
type userFile struct {
	*api.Config
	owner  user
	path   string
	isLink bool
}

func (u user) read(ctx context.Context, files host.Files) (_ userFile, readable bool) {
	file := path.Join(u.home, ".kube", "config")
	info, err := files.Stat(ctx, file)
	if err != nil || !info.Mode.IsRegular() || info.Size > fileLimit {
		return userFile{}, false
	}
	data, err := files.ReadHead(ctx, file, fileLimit)
	if err != nil {
		return userFile{}, false
	}
	k, err := nodefiles.ParseKubeconfig(data)
	return userFile{Config: k.Config, owner: u, path: file, isLink: info.Link}, err == nil
}

// advise offers to replace the file only if nothing else is lost by that.
func (f userFile) advise(context, why, original string) faults.Action {
	holdsMore := len(f.Contexts) > 1 || len(f.Clusters) > 1 || len(f.AuthInfos) > 1
	what := textfile.Foreign(f.path) + " is stale: " + why
	if holdsMore {
		what = "the context " + textfile.Foreign(context) + " in " + what
	}
	switch {
	case original == "":
		return faults.Say(what + ". It is not a copy of admin.conf, so get new credentials where those came from")
	case holdsMore:
		return faults.Say(what + ". The file holds other entries too, so take only that cluster and user from " + original)
	case f.isLink:
		return faults.Say(what + ". It is a link, so update the file behind it from " + original)
	}
	command := shell.Quote("install", "--backup=numbered", "-m", "600", "-o", f.owner.name, original, f.path)
	if f.owner.needsSudo {
		command = "sudo " + command
	}
	return faults.Here.Run(what+". To replace it, and keep a backup", command)
}
