# What `raftq fleet up --kubernetes` creates besides the agents (ci/daemonset.yml) and the secrets.
apiVersion: v1
kind: Service
metadata: { name: raftq-server }
spec:
  clusterIP: None
  selector: { app.kubernetes.io/name: raftq-server }
  ports: [{ name: fleet, port: 4747 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: raftq-server }
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: raftq-server }
  template:
    metadata:
      labels: { app.kubernetes.io/name: raftq-server }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      nodeSelector: { kubernetes.io/os: linux }
      tolerations: [{ key: node-role.kubernetes.io/control-plane, operator: Exists }]
      securityContext: { runAsNonRoot: true, runAsUser: 65534, fsGroup: 65534 }
      containers:
        - name: nats
          image: SERVER_IMAGE
          imagePullPolicy: IfNotPresent
          args: [--config=/etc/raftq/nats.conf, --store_dir=/store]
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          readinessProbe: { tcpSocket: { port: 4747 }, periodSeconds: 2 }
          volumeMounts:
            - { name: settings, mountPath: /etc/raftq, readOnly: true }
            - { name: store, mountPath: /store }
      volumes:
        - { name: settings, secret: { secretName: raftq-server } }
        - { name: store, emptyDir: {} }
---
# For a controller that runs as a Job.
apiVersion: v1
kind: ServiceAccount
metadata: { name: raftq-controller }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: raftq-controller }
rules: [{ apiGroups: [""], resources: [secrets], resourceNames: [raftq-controller], verbs: [get] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: raftq-controller }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: raftq-controller }
subjects: [{ kind: ServiceAccount, name: raftq-controller, namespace: raftq }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: raftq-controller, labels: { app.kubernetes.io/managed-by: raftq } }
rules:
  # A pod is deleted only to end the back-off after a kill.
  - { apiGroups: [""], resources: [pods], verbs: [get, list, delete] }
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: raftq-controller, labels: { app.kubernetes.io/managed-by: raftq } }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: raftq-controller }
subjects: [{ kind: ServiceAccount, name: raftq-controller, namespace: raftq }]
