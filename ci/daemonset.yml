# A raftq agent on every node of a Kubernetes cluster (docs/fleet.md). The namespace has to allow
# privileged pods, and the nodes need the image of `make dist`.
#
#   kubectl create secret generic raftq-fleet --from-literal=url=nats://10.0.0.9:4222 --from-file=key
#   kubectl apply -f daemonset.yml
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
      containers:
        - name: agent
          image: raftq:0.1.0
          args:
            - agent
            - --attach-only
            - --name=$(NODE)
            - --fleet=$(URL)
            - --fleet-nkey=/etc/raftq/key
          env:
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: URL
              valueFrom: { secretKeyRef: { name: raftq-fleet, key: url } }
          securityContext:
            capabilities:
              add: [NET_ADMIN, SYS_ADMIN, SYS_PTRACE, DAC_READ_SEARCH, NET_RAW, KILL, SYS_NICE]
            appArmorProfile: { type: Unconfined }
          # No CPU limit: packets would wait while the agent is throttled.
          resources:
            requests: { cpu: 100m, memory: 128Mi }
          volumeMounts:
            - { name: records, mountPath: /run/raftq }
            - { name: login, mountPath: /etc/raftq, readOnly: true }
      volumes:
        # With these, the next agent removes what a killed one has left.
        - { name: records, hostPath: { path: /run/raftq, type: DirectoryOrCreate } }
        - { name: login, secret: { secretName: raftq-fleet } }
