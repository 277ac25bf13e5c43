# A pod with the volume of POD_NAME and no server, in which to run `syllecta recover`. Stop all nodes first:
# https://github.com/syllecta/syllecta/blob/main/docs/tasks/kubernetes.md#majority-lost
apiVersion: v1
kind: Pod
metadata:
  name: syllecta-recover
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: syllecta
      image: localhost/syllecta:VERSION
      # The image has no sleep. This waits for a server that never starts.
      args: [ready, --wait=24h]
      env:
        - {name: SYLLECTA_DATA_DIR, value: /var/lib/syllecta/data}
        # The recovery refuses to leave out a pod that still runs. These names lead to the pods even if they have new addresses.
        - {name: SYLLECTA_JOIN, value: "syllecta-0.syllecta:4100,syllecta-1.syllecta:4100,syllecta-2.syllecta:4100"}
        - {name: SYLLECTA_NODE_CA_FILE, value: /etc/syllecta/ca.pem}
        - {name: SYLLECTA_NODE_CERT_FILE, value: /etc/syllecta/POD_NAME.pem}
        - {name: SYLLECTA_NODE_KEY_FILE, value: /etc/syllecta/POD_NAME.key}
        - {name: SYLLECTA_SERVER, value: "http://localhost:4000"}
      resources:
        requests: {cpu: "1", memory: 2Gi}
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /var/lib/syllecta}
        - {name: secrets, mountPath: /etc/syllecta, readOnly: true}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-POD_NAME}
    - name: secrets
      secret:
        secretName: syllecta
        defaultMode: 288 # 0440
