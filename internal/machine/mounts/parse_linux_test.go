package mounts

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

const table = `20 1 8:1 / / rw,relatime shared:1 master:2 - ext4 /dev/sda1 rw
21 20 8:17 / /var/lib/etcd rw - xfs /dev/sdb1 rw
not a mount
22 21 8:33 /old\040data /var/lib/etcd rw,nodev - ext4 /dev/sdc1 ro
23 20 0:5 / /mnt/my\040disk\134 rw - tmpfs  rw
24 20 0:6 / /var/lib/etcd/cut rw - ext4`

func TestHolding(t *testing.T) {
	root := Mount{"/", "/", "ext4", "/dev/sda1", []string{"rw", "relatime", "rw"}}
	upper := Mount{"/var/lib/etcd", "/old data", "ext4", "/dev/sdc1", []string{"rw", "nodev", "ro"}}
	for dir, want := range map[string]Mount{
		"/var/lib/etcd-backup": root,
		"/var/lib/etcd":        upper,
		"/var/lib/etcd/cut":    upper,
		`/mnt/my disk\/etcd`:   {`/mnt/my disk\`, "/", "tmpfs", "", []string{"rw", "rw"}},
	} {
		if diff := cmp.Diff(want, Holding(Parse(table), dir)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", dir, diff)
		}
	}
}

func TestEscapeGivesTheKernelsSpelling(t *testing.T) {
	const point = `/a\040b\011c\012d\134e`
	list := Parse("20 1 8:1 / " + point + " rw - ext4 /dev/sda1 rw\n")
	if len(list) != 1 || list[0].Point != "/a b\tc\nd\\e" || Escape(list[0].Point) != point {
		t.Errorf("got %+v", list)
	}
}
