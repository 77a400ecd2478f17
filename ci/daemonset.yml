# A raftq agent on every node of a Kubernetes cluster (docs/fleet.md). The namespace has to allow
# privileged pods, and the nodes need the image of `make dist` (docs/containers.md).
#
#   raftq fleet keys keys
#   nats-server --config keys/nats.conf         # on 10.0.0.9
#   kubectl create secret generic raftq-fleet --from-literal=url=nats://10.0.0.9:4747 \
#       --from-file=keys/key --from-file=keys/controller.pub
#   kubectl apply -f daemonset.yml
#   sudo raftq --rules partition.yaml --fleet nats://10.0.0.9:4747 \
#       --fleet-nkey keys/key --fleet-signing-key keys/controller.key
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: raftq-agent
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: raftq-agent }
  template:
    metadata:
      labels: { app.kubernetes.io/name: raftq-agent }
    spec:
      # To find the pods of this node, and to enter their network namespaces.
      hostNetwork: true
      hostPID: true
      dnsPolicy: ClusterFirstWithHostNet
      automountServiceAccountToken: false
      nodeSelector: { kubernetes.io/os: linux }
      # Also on nodes with taints, such as those of the control plane, which have its etcd.
      tolerations: [{ operator: Exists }]
      containers:
        - name: agent
          image: localhost/raftq:0.4.0
          imagePullPolicy: Never
          # In the host's cgroup namespace, the paths of other pods' cgroups fit the mount below.
          command: [nsenter, --target=1, --cgroup, --, raftq]
          args:
            - agent
            - --attach-only
            - --name=$(NODE)
            - --fleet=$(URL)
            - --fleet-nkey=/etc/raftq/key
            - --controller-key=/etc/raftq/controller.pub
          env:
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: URL
              valueFrom: { secretKeyRef: { name: raftq-fleet, key: url } }
          securityContext:
            capabilities:
              # Add SYS_RESOURCE for `files` on nodes that do not run as root. A runtime that does
              # not have it, such as one in a container, then cannot start the agent.
              add: [NET_ADMIN, SYS_ADMIN, SYS_PTRACE, DAC_READ_SEARCH, NET_RAW, KILL, SYS_NICE]
            # Before Kubernetes 1.30, replace this by an annotation of the pod:
            # container.apparmor.security.beta.kubernetes.io/agent: unconfined
            appArmorProfile: { type: Unconfined }
          # No CPU limit: packets would wait while the agent is throttled.
          resources:
            requests: { cpu: 100m, memory: 128Mi }
          volumeMounts:
            - { name: records, mountPath: /run/raftq }
            - { name: cgroups, mountPath: /sys/fs/cgroup }
            - { name: login, mountPath: /etc/raftq, readOnly: true }
      volumes:
        # With these, the next agent removes what a killed one has left.
        - { name: records, hostPath: { path: /run/raftq, type: DirectoryOrCreate } }
        # For `cpu` and `memory`.
        - { name: cgroups, hostPath: { path: /sys/fs/cgroup, type: Directory } }
        - { name: login, secret: { secretName: raftq-fleet, defaultMode: 256 } }  # 0400
