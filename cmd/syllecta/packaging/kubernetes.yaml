# Three Syllecta nodes on three machines, for Kubernetes 1.30 or later.
#
#   syllecta tls init --kubernetes | kubectl create --save-config -f -
#   syllecta generate kubernetes --image YOUR/IMAGE > syllecta.yaml
#   test -e kustomization.yaml || echo 'resources: [syllecta.yaml]' > kustomization.yaml
#   kubectl apply -k .
#   kubectl rollout status statefulset/syllecta
#   echo 'tenants = [{ slug = "shop" }]' | kubectl exec -i syllecta-0 -- syllecta apply -
#
# Keep the directory tls: it has the key of the CA, which is not in the Secret. Clients call https://syllecta-api:4000 and trust
# tls/ca.pem. For clients in other namespaces, give the first command all names:
#
#   syllecta tls init --kubernetes syllecta-{0,1,2}=syllecta-api,syllecta-api.NAMESPACE.svc
#
# Keep your changes in kustomization.yaml, because each upgrade writes this file again.
# To update, scale, replace a lost volume or recover: https://github.com/syllecta/syllecta/blob/main/docs/tasks/kubernetes.md
apiVersion: v1
kind: Service
metadata:
  name: syllecta
  labels: {app.kubernetes.io/name: syllecta}
spec:
  # It gives each pod a name. The nodes must find each other before any of them is ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: syllecta}
  ports:
    - {name: https, port: 4000}
    - {name: raft, port: 4100}
    - {name: gossip, port: 4200}
    - {name: gossip-udp, port: 4200, protocol: UDP}
---
apiVersion: v1
kind: Service
metadata:
  name: syllecta-api
  labels: {app.kubernetes.io/name: syllecta}
spec:
  selector: {app.kubernetes.io/name: syllecta}
  ports:
    - {name: https, port: 4000}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: syllecta
  labels: {app.kubernetes.io/name: syllecta}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels: {app.kubernetes.io/name: syllecta}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: syllecta
  labels: {app.kubernetes.io/name: syllecta}
spec:
  replicas: 3
  serviceName: syllecta
  # The first three nodes wait for each other.
  podManagementPolicy: Parallel
  # Followers forward requests to the leader by its name. While DNS caches (30 s) have a restarted pod's old address, each new
  # connection to that pod is slow. So an update waits that long before it stops the next pod, which may be the leader. Kubernetes
  # before 1.34 ignores this setting for Parallel pods.
  minReadySeconds: 30
  selector:
    matchLabels: {app.kubernetes.io/name: syllecta}
  template:
    metadata:
      labels: {app.kubernetes.io/name: syllecta}
    spec:
      # For preStop, and the ten seconds in which a node stops.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # Kubernetes would set variables such as SYLLECTA_API_PORT, which look like misspelt settings.
      enableServiceLinks: false
      # Remove this to try Syllecta on fewer than three machines.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: syllecta}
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
          args: [server]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # The top of the volume belongs to root.
            - {name: SYLLECTA_DATA_DIR, value: /var/lib/syllecta/data}
            - {name: SYLLECTA_BOOTSTRAP_EXPECT, value: "3"}
            - {name: SYLLECTA_JOIN, value: "syllecta-0.syllecta:4100,syllecta-1.syllecta:4100,syllecta-2.syllecta:4100"}
            - {name: SYLLECTA_FOLLOWERS, value: forward}
            - {name: SYLLECTA_HTTP_ADDR, value: "0.0.0.0:4000"}
            - {name: SYLLECTA_RAFT_ADDR, value: "0.0.0.0:4100"}
            - {name: SYLLECTA_GOSSIP_ADDR, value: "0.0.0.0:4200"}
            - {name: SYLLECTA_HTTP_ADVERTISE, value: "$(POD_NAME).syllecta:4000"}
            # After a restart, DNS caches still have the pod's old address. So Raft and gossip use no names.
            - {name: SYLLECTA_RAFT_ADVERTISE, value: "[$(POD_IP)]:4100"}
            - {name: SYLLECTA_GOSSIP_ADVERTISE, value: "[$(POD_IP)]:4200"}
            - {name: SYLLECTA_NODE_CA_FILE, value: /etc/syllecta/ca.pem}
            - {name: SYLLECTA_NODE_CERT_FILE, value: /etc/syllecta/$(POD_NAME).pem}
            - {name: SYLLECTA_NODE_KEY_FILE, value: /etc/syllecta/$(POD_NAME).key}
            - {name: SYLLECTA_HTTP_CERT_FILE, value: /etc/syllecta/$(POD_NAME)-http.pem}
            - {name: SYLLECTA_HTTP_KEY_FILE, value: /etc/syllecta/$(POD_NAME)-http.key}
            - {name: SYLLECTA_GOSSIP_KEY_FILE, value: /etc/syllecta/gossip.key}
            - {name: SYLLECTA_ADMIN_TOKEN_FILE, value: /etc/syllecta/admin-token}
            - {name: SYLLECTA_KEK_FILE, value: /etc/syllecta/kek}
            # For commands in the container.
            - {name: SYLLECTA_SERVER, value: "https://localhost:4000"}
            - {name: SYLLECTA_CA_FILE, value: /etc/syllecta/ca.pem}
          ports:
            - {name: https, containerPort: 4000}
            - {name: raft, containerPort: 4100}
            - {name: gossip, containerPort: 4200}
            - {name: gossip-udp, containerPort: 4200, protocol: UDP}
          # The node keeps serving until the Service has stopped sending to it.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          # A node has ten minutes to load its snapshot.
          startupProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
          # See `syllecta manual tasks/sizing.md`. CPU time has no limit, because a throttled leader loses its leadership.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/syllecta}
            - {name: secrets, mountPath: /etc/syllecta, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: syllecta
            defaultMode: 288 # 0440
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
