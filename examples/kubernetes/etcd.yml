# Three etcd pods that know each other by the names of a headless service, with TLS between them.
apiVersion: v1
kind: Service
metadata: { name: etcd }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: etcd }
  ports: [{ name: client, port: 2379 }, { name: peer, port: 2380 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: etcd }
spec:
  serviceName: etcd
  replicas: 3
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: etcd } }
  template:
    metadata: { labels: { app: etcd } }
    spec:
      terminationGracePeriodSeconds: 5
      enableServiceLinks: false
      containers:
        - name: etcd
          image: localhost/etcd:example
          imagePullPolicy: Never
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: AT, value: etcd.default.svc.cluster.local:2380 }
          args:
            - --name=$(POD)
            - --data-dir=/data/$(POD)
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-client-urls=http://0.0.0.0:2379
            - --initial-advertise-peer-urls=https://$(POD).$(AT)
            - --advertise-client-urls=http://$(POD).etcd.default.svc.cluster.local:2379
            - --initial-cluster=etcd-0=https://etcd-0.$(AT),etcd-1=https://etcd-1.$(AT),etcd-2=https://etcd-2.$(AT)
            - --peer-auto-tls
            - --logger=zap
          resources: { requests: { cpu: 200m } }
          readinessProbe: { tcpSocket: { port: 2379 }, periodSeconds: 1 }
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
