package prepare

import "context"

// Where a kernel restricts unconfined processes, as Ubuntu's does from 25.10 on, a command of kubectl exec
// or of a probe gets the label of containerd's profile stacked with "unconfined". That profile lets a
// container signal and trace only the plain label, so kill and timeout fail there (containerd issue 12886).
// If the host has a profile for a program's path, such as /usr/bin/busybox, that takes the place of
// "unconfined". A stack is sorted by name, so containerd's profile may come first or last.
//
// The profile includes AppArmor's base abstraction, and that includes this file. So containerd keeps its
// own profile, with all its updates. Other profiles include the rules too, but each only for its own
// processes.
const stackedLabelRules = `signal (send, receive) peer=@{profile_name}//&**,
signal (send, receive) peer=**//&@{profile_name},
ptrace (read) peer=@{profile_name}//&**,
ptrace (read) peer=**//&@{profile_name},
`

func (t *Task) stacksAppArmorLabels(ctx context.Context) bool {
	restricts, _ := t.readSysctl(ctx, "kernel.apparmor_restrict_unprivileged_unconfined") // most kernels lack it
	return restricts == "1" && !t.inContainer(ctx) && t.usesContainerd()
}
