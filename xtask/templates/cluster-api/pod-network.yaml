# The built-in pod network as a DaemonSet, for nodes that do not run our boot script.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: pod-network, namespace: kube-system}
spec:
  selector: {matchLabels: {app: pod-network}}
  template:
    metadata: {labels: {app: pod-network}}
    spec:
      hostNetwork: true
      hostPID: true
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      containers:
      - name: routes
        image: registry.k8s.io/busybox:1
        securityContext: {privileged: true}
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: SCRIPT, value: "${script}"}
        command: [nsenter, -t, "1", -m, --, /bin/bash, -c]
        args:
        - |
          export PATH=/usr/sbin:/usr/bin
          name() { echo "$NODE"; }
          ADDRESS=$(ip -4 route get 169.254.169.254 | awk '{for (i = 1; i < NF; i++) if ($i == "src") print $(i + 1)}')
          until PODS=$(kubectl --kubeconfig /etc/kubernetes/kubelet.conf -n kube-system get configmap kubeadm-config -o yaml | sed -n 's/^ *podSubnet: //p') && [ "$PODS" ]; do sleep 1; done
          while :; do (eval "$(base64 -d <<<"$SCRIPT")"); sleep 1; done
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: pod-network}
rules: [{apiGroups: [""], resources: [nodes], verbs: [list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: pod-network}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:nodes"}]
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: pod-network}
