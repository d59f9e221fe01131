# Joins the workers of the inventory, and keeps them at the control plane's configuration and
# version. Run it after each hactl cluster apply.
- name: Join and upgrade workers
  hosts: kube_node:!kube_control_plane
  become: true
  gather_facts: false
  serial: [1, "{{ hactl_serial | default('10%') }}"]
  any_errors_fatal: true
  vars:
    hactl: [/usr/local/bin/hactl, --output=json]
    staged: /usr/local/lib/hactl-ansible
    via: "{{ hactl_via | default(groups.kube_control_plane[0]) }}"
    cluster: "{{ (cluster_facts.stdout_lines | last | from_json).result }}"
    node: "{{ (node_facts.stdout_lines | last | from_json).result }}"
    joined: "{{ node.role == 'worker' and not node.unfinished | default(false) }}"
  tasks:
  - name: Ask a control plane
    ansible.builtin.command:
      argv: "{{ hactl + ['node', 'facts'] }}"
    delegate_to: "{{ via }}"
    run_once: true
    changed_when: false
    register: cluster_facts

  - name: Find the architecture
    ansible.builtin.command: uname -m
    changed_when: false
    register: machine

  - name: Upload hactl
    ansible.builtin.copy:
      src: "hactl-{{ {'x86_64': 'amd64', 'aarch64': 'arm64'}[machine.stdout] }}"
      dest: "{{ staged }}"
      mode: "0755"

  - name: Ask the worker
    ansible.builtin.command:
      argv: ["{{ staged }}", --output=json, node, facts]
    changed_when: false
    register: node_facts

  - name: Refuse a host that has another cluster, role or name
    ansible.builtin.assert:
      quiet: true
      that:
      - cluster.role == 'control-plane'
      - node.problems is undefined
      - node.role in ['none', 'worker']
      - node.caCertHash | default(cluster.caCertHash) == cluster.caCertHash
      - node.nodeName | default(inventory_hostname) == inventory_hostname
      - ip is undefined or ip in node.addresses

  - name: Install hactl
    ansible.builtin.copy:
      src: "{{ staged }}"
      remote_src: true
      dest: "{{ hactl[0] }}"
      mode: "0755"

  - name: Create the directories of the files
    ansible.builtin.file:
      path: "{{ item.to | dirname }}"
      state: directory
    loop: "{{ hactl_files }}"

  - name: Write the files
    ansible.builtin.copy:
      src: "{{ item.from }}"
      dest: "{{ item.to }}"
      mode: "{{ item.mode | default('0600') }}"
    diff: false
    loop: "{{ hactl_files }}"

  # A token could get a compromised worker the certificate of any node.
  - name: Ask when its Node was created
    when: not joined
    ansible.builtin.command:
      argv: [sh, -c, 'PATH=$PATH:/usr/local/bin exec kubectl "$@"', kubectl, --kubeconfig=/etc/kubernetes/admin.conf,
        get, node, "{{ inventory_hostname }}", --ignore-not-found, "--output=jsonpath={.metadata.creationTimestamp}"]
    delegate_to: "{{ via }}"
    throttle: 8
    changed_when: false
    register: existing

  - name: Refuse a token to a host whose Node is older than a day
    when: not joined and existing.stdout != ''
    ansible.builtin.assert:
      quiet: true
      that: ((cluster.time[:19] | to_datetime('%Y-%m-%dT%H:%M:%S')) - (existing.stdout[:19] | to_datetime('%Y-%m-%dT%H:%M:%S'))).days < 1
      fail_msg: "If it was reinstalled, first run on a control plane: hactl node remove {{ inventory_hostname }}"

  - name: Join
    when: not joined
    vars:
      token: "{{ (created.stdout_lines | last | from_json).result.token }}"
      own:
        nodeRegistration:
          name: "{{ inventory_hostname }}"
          kubeletExtraArgs: "{{ [{'name': 'node-ip', 'value': ip}] if ip is defined else [] }}"
        discovery:
          bootstrapToken:
            apiServerEndpoint: "{{ hactl_endpoint }}"
            token: "{{ token }}"
            caCertHashes: ["{{ cluster.caCertHash }}"]
    block:
    - name: Create a token
      ansible.builtin.command:
        argv: "{{ hactl + ['token', 'create', '--ttl=1h', '--description=ansible'] }}"
      delegate_to: "{{ via }}"
      throttle: 8
      no_log: true
      register: created

    - name: Prepare the machine and join
      ansible.builtin.command:
        argv: "{{ hactl + ['join', '--config=-'] + hactl_join_flags }}"
        stdin: "{{ hactl_join | combine(own, recursive=true, list_merge='append') | to_json }}"
      no_log: true
    rescue:
    # no_log hides errors, too. hactl's contain no secrets.
    - name: Show why the join failed
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stdout_lines | default([]) | last | default(ansible_failed_result.msg) }}"
    always:
    - name: Delete the token
      ansible.builtin.command:
        argv: "{{ hactl + ['token', 'delete', token[:6]] }}"
      delegate_to: "{{ via }}"
      throttle: 8
      when: created is succeeded

  # A control plane gets its own kubelet only when an upgrade can no longer be rolled back.
  - name: Upgrade the kubelet
    when: joined and cluster.kubelet.running | default('') == cluster.apiServerVersion
    ansible.builtin.command:
      argv: "{{ hactl + ['upgrade', 'node', '--kubelet', '--replace-kubelet', '--drain'] + hactl_source_flags }}"
    changed_when: node.kubelet.running | default('') != cluster.apiServerVersion

  - name: Take the cluster's configuration
    when: joined
    ansible.builtin.command:
      argv: "{{ hactl + ['node', 'refresh'] }}"
    register: refresh
    changed_when: refresh.rc == 0 and (refresh.stdout_lines | last | from_json).result.changes | default([], true) | length > 0
