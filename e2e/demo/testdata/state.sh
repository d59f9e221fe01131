# Prints what a lab must leave as it has found it.
stat -fc %T /sys/fs/cgroup
cat /sys/fs/cgroup/cgroup.subtree_control
swapon --show=NAME --noheadings
iptables -S
echo "resolved: $(systemctl is-active systemd-resolved) $(readlink /etc/resolv.conf)"
echo "br_netfilter: $(grep -c ^br_netfilter /proc/modules)"
sysctl fs.inotify net.ipv4.ip_forward vm.overcommit_memory kernel.panic
ls /sys/class/net
grep hactl /proc/mounts
find /sys/fs/cgroup /run -maxdepth 1 -name 'hactl*'
find /var/lib -path '/var/lib/hactl-lab/*' -prune
find /home/dev ! -user dev
ps -eo comm | grep -E 'keeper|nspawn|kube|containerd|etcd'
true
