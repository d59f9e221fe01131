package snapshot

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestRoomFollowsTheKubelet(t *testing.T) {
	const usual = "kind: KubeletConfiguration"
	for name, c := range map[string]struct {
		kubelet, flags   string
		sizeGiB, freeGiB int64
		imagesApart      bool
		unasked, asked   bool // whether 1 GiB fits
	}{
		"Roomy":         {kubelet: usual, sizeGiB: 20, freeGiB: 6, unasked: true, asked: true},
		"Near":          {kubelet: usual, sizeGiB: 20, freeGiB: 4, asked: true},
		"Crossing":      {kubelet: usual, sizeGiB: 20, freeGiB: 3},
		"EvictsAlready": {kubelet: usual, sizeGiB: 20, freeGiB: 2, asked: true},
		"Full":          {kubelet: usual, sizeGiB: 20, freeGiB: 0},
		"LargeDisk":     {kubelet: usual, sizeGiB: 1000, freeGiB: 160, unasked: true, asked: true},
		"LargeDiskNear": {kubelet: usual, sizeGiB: 1000, freeGiB: 152, asked: true},
		"ImagesApart":   {kubelet: usual, sizeGiB: 20, freeGiB: 4, imagesApart: true, unasked: true, asked: true},
		"Lower":         {kubelet: "evictionHard: {nodefs.available: 5%}", sizeGiB: 20, freeGiB: 3, unasked: true, asked: true},
		"Merged":        {kubelet: "{evictionHard: {nodefs.available: 5%}, mergeDefaultEvictionSettings: true}", sizeGiB: 20, freeGiB: 3},
		"Soft":          {kubelet: "evictionSoft: {nodefs.available: 8Gi}", sizeGiB: 20, freeGiB: 8},
		"Flag":          {kubelet: usual, flags: "--eviction-hard=memory.available<1Gi,nodefs.available<40%", sizeGiB: 20, freeGiB: 8},
		"NoKubelet":     {sizeGiB: 20, freeGiB: 3, unasked: true, asked: true},
		"NoKubeletFull": {sizeGiB: 20, freeGiB: 2, asked: true},
	} {
		h := hosttest.NewMemory()
		files := map[string]string{"/var/lib/containerd/meta.db": "", "/etc/default/kubelet": "KUBELET_EXTRA_ARGS=" + c.flags}
		if c.kubelet != "" {
			files["/var/lib/kubelet/config.yaml"] = c.kubelet
		}
		for file, content := range files {
			if err := h.WriteFile(t.Context(), file, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		h.Handle("df", func(argv []string) ([]byte, error) {
			if c.imagesApart && argv[len(argv)-1] == "/var/lib/containerd" {
				return []byte("/dev/b 999 0 999 0% /var/lib/containerd\n"), nil
			}
			return fmt.Appendf(nil, "/dev/a %d 0 %d 50%% /\n", c.sizeGiB<<20, c.freeGiB<<20), nil
		})
		need := disk.Need{Dir: Dir, Bytes: 1 << 30}
		err := CheckRoom(t.Context(), h, need)
		if _, isShort := errors.AsType[*disk.Shortage](err); isShort == c.unasked {
			t.Errorf("%s: CheckRoom returns %v", name, err)
		}
		if err := CheckEviction(t.Context(), h, need); (err == nil) != c.asked {
			t.Errorf("%s: CheckEviction returns %v", name, err)
		}
	}
}
