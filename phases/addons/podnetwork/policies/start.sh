# Starts kube-router, or does what MODE says instead. TOOLS has the iptables of each IP family of the pods. The pod is
# ready while the file READY exists. The host's file RECORD says that it has the rules, and in which variant of iptables.
set -eu
trap 'exit 0' TERM

# kube-router deletes each chain with this prefix that it does not know, in the transaction that writes its rules.
marker=KUBE-NWPLCY-HACTL

# The last line of the log is what hactl shows.
fail() {
  echo "$1" >&2
  exit 1
}

rest() {
  : >"$READY"
  while :; do
    sleep 3600 &
    wait $!
  done
}

# kube-router refuses a family in which the Node has no address.
check_addresses() {
  for tool in $TOOLS; do
    case "$tool $NODE_IPS" in "iptables "*.* | "ip6tables "*:*) continue ;; esac
    fail "the pods have two IP families, and the Node only $NODE_IPS; name both addresses in the kubelet's node-ip"
  done
}

# check_kernel tries what the rules need, in a chain that no packet enters. Without this, kube-router would run, and
# fail only with the first pod.
check_kernel() {
  family=inet
  [ "$1" = iptables ] || family=inet6
  sets=HACTL-PROBE-$family
  for type in ip net; do
    ipset -exist create "$sets-$type" "hash:$type" family $family timeout 0 || fail "the kernel has no ipset of the type hash:$type"
  done
  "$1-restore" -w --noflush <<END || fail "the kernel lacks a module of $1, such as xt_set, xt_physdev or xt_NFLOG"
*filter
:$marker - [0:0]
-A $marker -m set --match-set $sets-ip src -m physdev --physdev-is-bridged -j MARK --set-mark 0x10000/0x10000
-A $marker -m mark ! --mark 0x10000/0x10000 -m limit --limit 10/minute -j NFLOG --nflog-group 100
-A $marker -p tcp -m addrtype --src-type LOCAL -m conntrack --ctstate NEW -m multiport --dports 1:2 -j REJECT
COMMIT
END
  "$1" -w -F $marker
  # The kernel releases a set a moment after its last rule.
  for type in ip net; do ipset destroy "$sets-$type" 2>/dev/null || { sleep 1; ipset destroy "$sets-$type"; } || :; done
}

record() {
  case $(iptables --version) in
    *nf_tables*) echo nft ;;
    *) echo legacy ;;
  esac >"$RECORD"
}

# After a boot, a connection from before kube-proxy's rules would hang for half a minute, while pods run unprotected.
await_service() {
  tries=0
  until nc -w 1 "$KUBERNETES_SERVICE_HOST" "$KUBERNETES_SERVICE_PORT" </dev/null >/dev/null 2>&1; do
    tries=$((tries + 1))
    [ $tries -lt 60 ] || return 0
    sleep 0.2
  done
}

has_synced() {
  for tool in $TOOLS; do
    rules=$($tool -w -S) || return 1
    case $rules in *"-N $marker"*) return 1 ;; esac
  done
}

# watch_syncs keeps READY true. kube-router only logs a sync that fails, and it makes one each minute.
watch_syncs() {
  set +e
  pause=1
  while :; do
    until has_synced; do
      rm -f "$READY"
      sleep $pause
    done
    : >"$READY"
    pause=5
    for tool in $TOOLS; do $tool -w -N $marker; done
    sleep 150
  done
}

if [ "$MODE" = remove ]; then
  if [ -e "$RECORD" ]; then
    remove_rules '' || fail "could not remove the rules"
    rm -f "$RECORD"
  fi
  rest
fi
check_addresses
record
for tool in $TOOLS; do check_kernel "$tool"; done
[ "$MODE" = enforce ] || rest
await_service
watch_syncs &
exec "$@"
