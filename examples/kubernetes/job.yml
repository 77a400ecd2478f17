# One experiment on the StatefulSet etcd. The Job fails unless the result is `holds`.
apiVersion: batch/v1
kind: Job
metadata: { name: raftq, namespace: raftq }
spec:
  backoffLimit: 0
  template:
    spec:
      # `raftq fleet up --kubernetes` has created it.
      serviceAccountName: raftq-controller
      restartPolicy: Never
      containers:
        - name: raftq
          image: localhost/raftq:0.4.0
          imagePullPolicy: Never
          args:
            - run
            - /scenario/scenario.yaml
            - --statefulset=etcd
            - --namespace=default
            - --fleet=kubernetes
            - --allow-process-faults
          volumeMounts: [{ name: scenario, mountPath: /scenario }]
      volumes: [{ name: scenario, configMap: { name: scenario } }]
