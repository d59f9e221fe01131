package nodefiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// manifestLimit is the largest manifest that a kubelet reads, in bytes (kubernetes v1.37,
// pkg/kubelet/config/common.go).
const manifestLimit = 10 << 20

// strayManifests returns the files in dir that define a component's pod under another file name than
// hactl's, each with its component. The kubelet reads every file whose name does not begin with
// a dot, whatever its extension (kubernetes v1.37, pkg/kubelet/config/file.go).
func strayManifests(ctx context.Context, files host.Files, dir string) (map[string]string, error) {
	info, err := files.Stat(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the manifests: %w", err)
	}
	strays := map[string]string{}
	for _, name := range info.Names {
		file := path.Join(dir, name)
		if info, err := files.Stat(ctx, file); err != nil || !info.Mode.IsRegular() || name[0] == '.' {
			continue
		}
		data, err := files.ReadHead(ctx, file, manifestLimit)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read the manifests: %w", err)
		}
		var pod metav1.PartialObjectMetadata
		if yaml.Unmarshal(data, &pod) != nil || pod.Kind != "Pod" || pod.Namespace != metav1.NamespaceSystem {
			continue
		}
		if slices.Contains(StaticPods(), pod.Name) && file != staticpod.Path(dir, pod.Name) {
			strays[file] = pod.Name
		}
	}
	return strays, nil
}

// CheckManifests returns a *faults.Fault unless the kubelet runs these components from hactl's
// manifests and from no other file. Otherwise, to change a manifest may have no effect.
func CheckManifests(ctx context.Context, files host.Files, components ...string) error {
	strays, err := strayManifests(ctx, files, config.ManifestsDir)
	if err != nil {
		return err
	}
	var names, fixes []string
	for _, file := range slices.Sorted(maps.Keys(strays)) {
		if !slices.Contains(components, strays[file]) {
			continue
		}
		shown := textfile.Foreign(file)
		fix := "move " + shown + " out of that directory"
		if own := staticpod.Path(config.ManifestsDir, strays[file]); !Any(ctx, files, own) {
			fix = "rename " + shown + " to " + own
		}
		names, fixes = append(names, shown), append(fixes, fix)
	}
	if len(names) > 0 {
		return faults.CodeUnsafe.Fault("the kubelet also reads control-plane pods from "+strings.Join(names, ", "),
			errors.New("it reads every file in that directory, and may run a copy instead of the manifest"), fixes...)
	}
	if dir := kubeletconf.Read(ctx, files).ManifestsDir(); !isManifestsDir(ctx, files, dir) {
		return faults.CodeUnsafe.Fault("the kubelet reads its static pods from "+textfile.Foreign(dir)+", not from "+config.ManifestsDir, nil,
			"keep the manifests in "+config.ManifestsDir+", and set the kubelet's staticPodPath or --pod-manifest-path to that",
			"or replace "+config.ManifestsDir+" with a symbolic link to that directory")
	}
	return nil
}

// isManifestsDir reports whether dir is hactl's directory, perhaps through a link.
// The port shows no inodes, so the names and times of the files decide.
func isManifestsDir(ctx context.Context, files host.Files, dir string) bool {
	if dir == config.ManifestsDir {
		return true
	}
	ours, _ := files.Stat(ctx, config.ManifestsDir)
	theirs, err := files.Stat(ctx, dir)
	if err != nil || !linked(ctx, files, dir) && !linked(ctx, files, config.ManifestsDir) {
		return false
	}
	return slices.EqualFunc(ours.Names, theirs.Names, func(a, b string) bool {
		x, _ := files.Stat(ctx, path.Join(config.ManifestsDir, a))
		y, _ := files.Stat(ctx, path.Join(dir, b))
		return a == b && x.Changed.Equal(y.Changed)
	})
}

// linked reports whether an absolute path leads through a symbolic link.
func linked(ctx context.Context, files host.Files, dir string) bool {
	info, _ := files.Stat(ctx, dir)
	return info.Link || dir != "/" && linked(ctx, files, path.Dir(dir))
}
