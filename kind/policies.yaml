# Enforces NetworkPolicies where KIND's own network plugin, which does so by the same code, cannot be had: a program on
# every node decides about the first packet of each connection. policies.sh fills in IMAGE and PROGRAM.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-network-policies
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-network-policies
rules:
  - { apiGroups: [""], resources: [pods, namespaces], verbs: [list, watch] }
  - { apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kube-network-policies
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kube-network-policies
subjects:
  - { kind: ServiceAccount, name: kube-network-policies, namespace: kube-system }
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-network-policies
  namespace: kube-system
spec:
  selector:
    matchLabels: { app: kube-network-policies }
  template:
    metadata:
      labels: { app: kube-network-policies }
    spec:
      serviceAccountName: kube-network-policies
      priorityClassName: system-node-critical
      hostNetwork: true
      tolerations: [{ operator: Exists }]
      containers:
        - name: kube-network-policies
          # That of kube-proxy: every node has it, and it holds nft and iptables.
          image: IMAGE
          # The program asks nftables for the packets, which a kernel without the expression `queue` refuses. The rule of
          # iptables does the same. While the program is away, packets pass.
          command:
            - sh
            - -euc
            - |
              rule='FORWARD -m conntrack --ctstate NEW -j NFQUEUE --queue-num 100 --queue-bypass'
              if ! nft --check 'add table ip t; add chain ip t c; add rule ip t c queue num 100'; then
                for tables in iptables ip6tables; do $tables -t mangle -C $rule || $tables -t mangle -A $rule; done
              fi
              exec /program --fail-open --nfqueue-id=100 --metrics-bind-address=127.0.0.1:9080
          # Ready once the kernel has somewhere to send the packets.
          startupProbe:
            exec: { command: [grep, -q, "^ *100 ", /proc/net/netfilter/nfnetlink_queue] }
            periodSeconds: 1
            failureThreshold: 120
          securityContext: { privileged: true }
          # Every new connection of a pod with a policy waits for this program, however busy the node is.
          resources:
            requests: { cpu: 500m, memory: 32Mi }
          volumeMounts:
            - { name: program, mountPath: /program, readOnly: true }
      volumes:
        - name: program
          hostPath: { path: PROGRAM, type: File }
