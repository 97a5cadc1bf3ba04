# A secured Weir cluster. docs/operate/install.md explains how to install and operate it.

# This service gives each pod a DNS name. Pods need these names before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: weir-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: weir
  ports:
    - name: cluster
      port: 7401
---
# Clients use this service, which selects only ready pods.
apiVersion: v1
kind: Service
metadata:
  name: weir
spec:
  selector:
    app.kubernetes.io/name: weir
  ports:
    - name: https
      port: 8401
    - name: sql
      port: 5401
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: weir
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: weir
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: weir
spec:
  serviceName: weir-peers
  replicas: 3
  # No pod can become ready alone, so the pods must not start one after another.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: weir
  template:
    metadata:
      labels:
        app.kubernetes.io/name: weir
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 900
        runAsGroup: 900
        fsGroup: 900
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: weir
      containers:
        - name: weir
          # Replace this name with that of the image that you built from packaging/Containerfile.
          image: localhost/weir:latest
          imagePullPolicy: IfNotPresent
          command: [weir]
          args:
            - node
            # The node must own its directory, but the root of the volume belongs to root.
            - --data=/var/lib/weir/node
            - --listen=$(POD_NAME).$(PEER_DOMAIN):7401
            - --cluster=$(POD_NAMESPACE)
            - --cluster-secret=/run/secrets/weir/cluster-secret
            # These options stay the same if you add replicas.
            - --peer=weir-0.$(PEER_DOMAIN):7401
            - --peer=weir-1.$(PEER_DOMAIN):7401
            - --peer=weir-2.$(PEER_DOMAIN):7401
            - --join=$(PEER_DOMAIN):7401
            - --http=0.0.0.0:8401
            - --sql=0.0.0.0:5401
            - --http-certificate=/run/secrets/weir/tls.crt
            - --http-key=/run/secrets/weir/tls.key
            - --http-tokens=/run/secrets/weir/tokens
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: PEER_DOMAIN
              value: weir-peers.$(POD_NAMESPACE).svc.cluster.local
          # This optional secret holds further settings, such as credentials for S3 or Kafka.
          envFrom:
            - secretRef:
                name: weir-environment
                optional: true
          ports:
            - name: cluster
              containerPort: 7401
            - name: https
              containerPort: 8401
            - name: sql
              containerPort: 5401
          # /healthz does not depend on other pods, because a restart cannot restore a lost majority.
          startupProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/weir}
            - {name: secrets, mountPath: /run/secrets/weir, readOnly: true}
            - {name: spill, mountPath: /var/tmp}
            - {name: temporary, mountPath: /tmp}
      volumes:
        - name: secrets
          secret:
            secretName: weir
            defaultMode: 0440
        - name: spill
          emptyDir: {}
        - name: temporary
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
