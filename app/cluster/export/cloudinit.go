package export

import (
	"encoding/base64"
	"fmt"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/kubeadm"
)

const (
	joinFile   = "/etc/hactl/join.yaml"
	scriptFile = "/etc/hactl/join.sh"
	// script is one command, because cloud-init goes on after one has failed.
	script = `# Usage: sh join.sh URL SHA256 FLAG...
set -eu
url=$1 sum=$2 new=/usr/local/bin/hactl.download
shift 2
trap 'rm -f $new' EXIT
if command -v curl >/dev/null; then
  curl -fsSL --retry 5 --retry-connrefused -o $new "$url"
else
  wget -nv --tries=6 --retry-connrefused -O $new "$url"
fi
if [ "$(sha256sum <$new)" != "$sum  -" ]; then
  echo "error: the download is not the build of hactl that this user data was exported for" >&2
  echo "fix: serve the build with the SHA-256 $sum, or export the user data again" >&2
  exit 1
fi
chmod 755 $new
mv $new /usr/local/bin/hactl
/usr/local/bin/hactl join --config ` + joinFile + ` "$@"
rm ` + joinFile + "\n"
)

// Download is where machines get hactl.
type Download struct{ URL, SHA256 string }

type cloudConfig struct {
	Files    []cloudFile `json:"write_files"`
	Commands [][]string  `json:"runcmd"`
}

type cloudFile struct {
	Path        string `json:"path"`
	Permissions string `json:"permissions"`
	Encoding    string `json:"encoding,omitempty"`
	Content     string `json:"content"`
}

// CloudInit returns user data with which any number of machines become workers, each under its
// host name. It contains the token and the workers' files.
func CloudInit(s *spec.Spec, in spec.Invitation, hactl Download) (string, error) {
	join, err := kubeadm.EncodeJoin(s.Join(anyWorker(), in))
	if err != nil {
		return "", err
	}
	c := cloudConfig{
		Files:    []cloudFile{{joinFile, "0600", "", string(join)}, {scriptFile, "0600", "", script}},
		Commands: [][]string{slices.Concat([]string{"sh", scriptFile, hactl.URL, hactl.SHA256}, joinFlags(s))},
	}
	for _, f := range s.FilesOf(anyWorker()) {
		c.Files = append(c.Files, cloudFile{f.To, fmt.Sprintf("%04o", f.Perm()), "b64", base64.StdEncoding.EncodeToString(f.Content)})
	}
	data, err := yaml.Marshal(c)
	return "#cloud-config\n" + string(data), err
}
