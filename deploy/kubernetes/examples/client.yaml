# A client of the cluster of cluster.yaml. Your own programs need the same four settings.
apiVersion: batch/v1
kind: Job
metadata:
  name: hello
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: client
          image: registry.example/quorate:0.4.0
          command: [sh, -c, quorate put greeting hello && quorate get greeting]
          env:
            - {name: QUORATE_ENDPOINTS, valueFrom: {configMapKeyRef: {name: ledger-client, key: endpoints}}}
            - {name: QUORATE_API_KEY, valueFrom: {secretKeyRef: {name: ledger-key-app, key: api-key}}}
            - {name: QUORATE_POLICY, value: /etc/quorate/policy}
            - {name: QUORATE_CACERT, value: /etc/quorate/authority.crt}
          volumeMounts:
            - {name: client, mountPath: /etc/quorate}
            - {name: home, mountPath: /var/lib/quorate}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: client, configMap: {name: ledger-client}}
        # The last verified checkpoints are kept here. With a lasting volume, a client also notices a rollback between two runs.
        - {name: home, emptyDir: {}}
