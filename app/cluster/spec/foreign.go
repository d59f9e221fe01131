package spec

import (
	"regexp"

	"github.com/hactl/hactl/config/textfile"
)

// FirstFileFix says how to get a cluster's file.
const FirstFileFix = "for a new cluster, write a file with: hactl cluster new --help; " +
	"for a running one that kubeadm has set up: hactl cluster import HOST"

// ownMark matches a line by which a document is meant for hactl or kubeadm, even if it has mistakes. The files of
// some other installers embed such documents, but indent them.
var ownMark = regexp.MustCompile(`(?m)^ ?(\{.*|\s*")?(apiVersion\W+(hactl|kubeadm|kubelet\.config|kubeproxy\.config)\.|` +
	`kind\W+(Hosts|HighAvailability|\w+Configuration)\b)`)

// IsForeign reports whether a file has nothing of a cluster's file, like that of another installer.
func IsForeign(data []byte) bool { return !ownMark.Match(textfile.Decode(data)) }
