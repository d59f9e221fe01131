# Starts flanneld, and configures the standard CNI plugins for the node's subnets.
set -eu

# flanneld names a subnet by its first address, which host-local does not accept.
network4() { address=${1%/*}; echo "${address%.*}.$((${address##*.} - 1))/${1#*/}"; }
network6() { address=${1%/*}; printf '%s:%x/%s' "${address%:*}" "$((0x${address##*:} - 1))" "${1#*/}"; }

configure() {
  until [ -s "$STATE_DIR/subnet.env" ]; do sleep 0.2; done
  . "$STATE_DIR/subnet.env"
  ranges=${FLANNEL_SUBNET:+$(printf '[{"subnet": "%s"}]' "$(network4 "$FLANNEL_SUBNET")")}
  if [ -n "${FLANNEL_IPV6_SUBNET:-}" ]; then
    ranges=${ranges:+$ranges, }$(printf '[{"subnet": "%s"}]' "$(network6 "$FLANNEL_IPV6_SUBNET")")
  fi
  cat >"$CNI_CONFIG.new" <<END
{
  "cniVersion": "1.0.0",
  "name": "hactl-flannel",
  "plugins": [
    {
      "type": "bridge",
      "bridge": "cni0",
      "mtu": $FLANNEL_MTU,
      "isDefaultGateway": true,
      "forceAddress": true,
      "hairpinMode": true,
      "ipam": {"type": "host-local", "dataDir": "/run/cni/networks", "ranges": [$ranges]}
    },
    {"type": "portmap", "capabilities": {"portMappings": true}}
  ]
}
END
  mv "$CNI_CONFIG.new" "$CNI_CONFIG"
  : >"$STATE_DIR/configured"
}

# The rules for a narrower range would stay in front, and hide the addresses of pods in the added part.
for network in ${POD_NETWORKS:-}; do
  case $network in *:*) tables=ip6tables ;; *) tables=iptables ;; esac
  rules=$($tables -w -t nat -S FLANNEL-POSTRTG 2>/dev/null) || continue
  case $rules in *" $network "*) ;; *) $tables -w -t nat -F FLANNEL-POSTRTG ;; esac
done

rm -f "$STATE_DIR/subnet.env" "$STATE_DIR/configured"
avoid_offload || offload_failed=true
[ -z "${CLOSE_PUBLIC_VXLAN:-}${VXLAN_SENDERS:-}${ROUTES_FROM:-}" ] || guard "$@" &
configure &
exec "$@"
