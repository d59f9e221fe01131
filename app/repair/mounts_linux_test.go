package repair_test

import (
	"testing"

	"github.com/hactl/hactl/app/apptest"
)

func TestUnmountedDiskIsNotLostData(t *testing.T) {
	edited(t, func(m *machine) {
		const root = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"
		m.File("/proc/1/mountinfo", root+"2 1 8:17 / /var/lib/etcd rw - ext4 /dev/sdb1 rw\n", 0o444)
		m.remember()
		m.File("/proc/1/mountinfo", root, 0o444)
		m.Gone(etcdFile)
		m.leavesAlone(apptest.EtcdManifest, "/var/lib/etcd is not mounted", "last worked")
		m.File("/etc/fstab", "LABEL=etcd /var/lib/etcd/ ext4 nofail 0 2\n", 0o644)
		m.leavesAlone(apptest.EtcdManifest, "/etc/fstab expects LABEL=etcd")
	})
}

func TestHiddenFilesAreNotWrittenAgain(t *testing.T) {
	edited(t, func(m *machine) {
		const root = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"
		m.File("/proc/1/mountinfo", root+"2 1 8:17 / /etc/kubernetes/manifests rw - ext4 /dev/sdb1 rw\n", 0o444)
		m.remember()
		m.File("/proc/1/mountinfo", root, 0o444)
		for _, component := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			m.Gone(manifestOf(component))
		}
		m.leavesAlone(apiManifest, "/etc/kubernetes/manifests is not mounted", "gone: the mount")
	})
}
