# Three nodes with TLS and tokens; docs/operations/kubernetes.md explains how to create their secret.
apiVersion: v1
kind: Service
metadata:
  name: marble
  labels:
    app.kubernetes.io/name: marble
spec:
  # Gives each pod a DNS name, which the nodes use to find each other during startup.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: marble
  ports:
    - name: flight
      port: 5001
---
apiVersion: v1
kind: Service
metadata:
  name: marble-client
  labels:
    app.kubernetes.io/name: marble
spec:
  # Routes to any ready node.
  selector:
    app.kubernetes.io/name: marble
  ports:
    - name: flight
      port: 5001
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: marble
  labels:
    app.kubernetes.io/name: marble
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: marble
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: marble
  labels:
    app.kubernetes.io/name: marble
spec:
  serviceName: marble
  replicas: 3
  # A new cluster waits for all its nodes.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: marble
  template:
    metadata:
      labels:
        app.kubernetes.io/name: marble
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # The MARBLE_* variables generated for the Service would be read as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 5001
        runAsGroup: 5001
        fsGroup: 5001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: marble
      containers:
        - name: marble
          image: marble
          ports:
            - name: flight
              containerPort: 5001
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DOMAIN
              value: marble.$(NAMESPACE).svc.cluster.local
            - name: MARBLE_ENDPOINT
              value: $(POD).$(DOMAIN):5001
            # kubectl port-forward connects to the pod's loopback interface. Use "::" in an IPv6 cluster.
            - name: MARBLE_LISTEN_HOST
              value: 0.0.0.0
            # The address that clients use for this pod. Change it for clients outside the Kubernetes cluster.
            - name: MARBLE_ADVERTISED_ENDPOINT
              value: $(POD).$(DOMAIN):5001
            - name: MARBLE_NODE_ENDPOINTS
              value: marble-0.$(DOMAIN):5001,marble-1.$(DOMAIN):5001,marble-2.$(DOMAIN):5001
            - name: MARBLE_CLUSTER_ID
              value: marble
            - name: MARBLE_ENABLE_SSL
              value: "true"
            - name: MARBLE_TLS_CERT_PATH
              value: /etc/marble/node.pem
            - name: MARBLE_TLS_KEY_PATH
              value: /etc/marble/node.key
            - name: MARBLE_TLS_ROOT_CERTS_PATH
              value: /etc/marble/authority.pem
            - name: MARBLE_AUTH_TOKENS_PATH
              value: /etc/marble/access-list
            - name: MARBLE_AUTH_PEER_TOKEN_PATH
              value: /etc/marble/peer-token
            # The default is a quarter of the container's memory limit.
            - name: MARBLE_SQL_MEMORY_BYTES
              value: "1073741824"
          livenessProbe:
            httpGet:
              path: /health/live
              port: flight
              scheme: HTTPS
            initialDelaySeconds: 30
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /health/ready
              port: flight
              scheme: HTTPS
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests:
              cpu: "2"
              memory: 6Gi
            limits:
              memory: 6Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/marble
            - name: settings
              mountPath: /etc/marble
              readOnly: true
            - name: temporary
              mountPath: /tmp
      volumes:
        - name: settings
          secret:
            secretName: marble
            defaultMode: 0440
        - name: temporary
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Gi
