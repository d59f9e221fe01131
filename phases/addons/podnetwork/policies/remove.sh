# remove_rules deletes the chains and sets of kube-router's policy controller. Its argument is the suffix of a variant
# of iptables, such as -nft. kube-router's own --cleanup-config would also flush IPVS, and leave a chain behind.
remove_rules() {
  for tool in "iptables$1" "ip6tables$1"; do
    if ! rules=$("$tool-save" -t filter); then
      [ "$tool" = "ip6tables$1" ] && continue # the machine may lack IPv6
      return 1
    fi
    case $rules in *:KUBE-ROUTER-* | *:KUBE-NWPLCY-*) ;; *) continue ;; esac
    printf '%s\n' "$rules" | awk '
      BEGIN { print "*filter" }
      /^:KUBE-(ROUTER-(INPUT|FORWARD|OUTPUT) |POD-FW-|NWPLCY-)/ { print $1 " - [0:0]"; chains = chains "-X " substr($1, 2) "\n" }
      /^-A (INPUT|FORWARD|OUTPUT) .*-j KUBE-ROUTER-(INPUT|FORWARD|OUTPUT)$/ { sub(/^-A/, "-D"); print }
      END { print chains "COMMIT" }' | "$tool-restore" -w --noflush || return 1
  done
  # Without the rules, the sets do nothing. A host seldom has the program.
  for name in $(ipset list -n 2>/dev/null); do
    case ${name#inet6:} in KUBE-SRC-* | KUBE-DST-*) ipset destroy "$name" || : ;; esac
  done
}

