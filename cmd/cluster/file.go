package cluster

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/internal/faults"
)

// Where the file is looked for without --config.
const (
	fileVariable = "HACTL_CLUSTER_FILE"
	defaultFile  = cli.ClusterFile
)

// findFile returns the file that a command without --config takes, and for people why it takes that.
func findFile() (file, reason string, _ error) {
	if file := os.Getenv(fileVariable); file != "" {
		return file, "named by " + fileVariable, nil
	}
	if _, err := os.Lstat(defaultFile); errors.Is(err, fs.ErrNotExist) {
		return "", "", cli.Usage("--config is missing, and this directory has no "+defaultFile,
			"name the cluster's file with --config FILE, or in "+fileVariable, "for a new cluster, see: hactl cluster new --help")
	}
	// The file decides which hosts get root's commands, and can make ssh run local ones.
	if why := writableByOthers(defaultFile); why != nil {
		return "", "", faults.CodeUsage.Fault("other users can change "+defaultFile+", so it is taken only when named", why,
			"if you trust it, add: --config "+defaultFile, "or let only yourself write to it and to its directory")
	}
	return defaultFile, "in this directory", nil
}

// writableByOthers says how another user could change or replace a file of the working directory.
func writableByOthers(file string) error {
	link, err := os.Lstat(file)
	if err != nil {
		return err
	}
	content, err := os.Stat(file)
	dir, unreadable := os.Stat(".")
	switch {
	case cmp.Or(err, unreadable) != nil:
		return nil // reading it says why
	case !isTrusted(link) || !isTrusted(content):
		return errors.New("it belongs to another user")
	case isShared(content):
		return errors.New("its mode is " + content.Mode().Perm().String())
	case !isTrusted(dir) || isShared(dir) && dir.Mode()&fs.ModeSticky == 0:
		return errors.New("they can write to its directory")
	}
	return nil
}

// isTrusted reports whether a file belongs to root, to this user, or to the one who has run sudo.
func isTrusted(info fs.FileInfo) bool {
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return owner == 0 || owner == os.Geteuid() || os.Geteuid() == 0 && strconv.Itoa(owner) == os.Getenv("SUDO_UID")
}

// isShared reports whether others than its owner can write to a file. Many systems give each user a
// group of the same name, and let that write.
func isShared(info fs.FileInfo) bool {
	mode, stat := info.Mode().Perm(), info.Sys().(*syscall.Stat_t)
	if mode&0o002 != 0 || mode&0o020 == 0 {
		return mode&0o002 != 0
	}
	owner, noOwner := user.LookupId(strconv.Itoa(int(stat.Uid)))
	group, noGroup := user.LookupGroupId(strconv.Itoa(int(stat.Gid)))
	return noOwner != nil || noGroup != nil || owner.Username != group.Name
}

// isDefault reports whether a command without --config would take that file.
func isDefault(file string) bool {
	found, _, err := findFile()
	return err == nil && cli.Absolute(found) == cli.Absolute(file)
}
