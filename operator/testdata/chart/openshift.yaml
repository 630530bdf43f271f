# What values/openshift.yaml makes otherwise than default.yaml. Objects that it leaves out: []
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator
  namespace: operators
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: operator
      app.kubernetes.io/instance: kvnode
      app.kubernetes.io/name: kvnode-operator
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: operator
      labels:
        app.kubernetes.io/component: operator
        app.kubernetes.io/instance: kvnode
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: kvnode-operator
        app.kubernetes.io/part-of: kvnode
        app.kubernetes.io/version: "0.1.0"
        helm.sh/chart: kvnode-operator-0.1.0
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - run
        - --listen=[::]:8080
        - --lease-name=kvnode-kvnode-operator
        - --lease-duration-seconds=15
        - --log-level=info
        - --log-format=json
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: OPERATOR_LABELS
          value: >-
            app.kubernetes.io/name=kvnode-operator,app.kubernetes.io/instance=kvnode,app.kubernetes.io/component=operator
        - name: MEMBER_IMAGE
          value: ghcr.io/kvnode/kvnode:0.1.0
        - name: MEMBER_IMAGE_PULL_POLICY
          value: IfNotPresent
        - name: OPERATOR_IMAGE
          value: ghcr.io/kvnode/operator:0.1.0
        - name: OPERATOR_IMAGE_PULL_POLICY
          value: IfNotPresent
        image: ghcr.io/kvnode/operator:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 5
        name: operator
        ports:
        - containerPort: 8080
          name: metrics
          protocol: TCP
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 20m
            memory: 32Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: kvnode-kvnode-operator
      tolerations:
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
        tolerationSeconds: 30
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
        tolerationSeconds: 30
