# With VMware's driver vmxnet3, tunneled packets can leave with wrong checksums (flannel issue 2152). The image has no
# ethtool, so the host's udev turns the offload off whenever flanneld creates a device. LINK_DIR is empty after a boot.
avoid_offload() {
  [ -n "${LINK_DIR:-}" ] && grep -qsx DRIVER=vmxnet3 "$NET_DIR"/*/device/uevent || return 0
  link=$LINK_DIR/90-hactl-flannel.link
  [ ! -s "$link" ] || return 0
  cat >"$link" <<END || return 1
[Match]
OriginalName=flannel.1 flannel-v6.1

[Link]
MACAddressPolicy=none
TransmitChecksumOffload=false
END
  sleep 4 # udev looks for new files at most every three seconds
}

