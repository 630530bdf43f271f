{{- /*
For `helm test`: a cluster of one member, and a Job that gets a snapshot of it with the certificate of a client. Helm waits for Jobs
and not for clusters, so the Job tries until the member serves. Its pod has none of the labels by which the operator's pods are found.
*/ -}}
{{- $name := "kvnode-helm-test" }}
{{- $namespace := default (include "kvnode-operator.namespace" .) (first .Values.watchNamespaces) }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: kvnode.io/v1alpha1
kind: EtcdCluster
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" $name "namespace" $namespace "annotations" $hook) | nindent 2 }}
spec:
  replicas: 1
  deletionPolicy: Delete
  storage:
    size: 1Gi
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- /* Where the namespace chooses the operator's user, it chooses that of members, too. */}}
  {{- if not .Values.podSecurityContext.runAsUser }}
  podTemplate:
    spec:
      securityContext:
        {{- toYaml (merge (dict "$patch" "replace") .Values.podSecurityContext) | nindent 8 }}
  {{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- $hook = merge (dict "helm.sh/hook-weight" "1") $hook }}
  {{- include "kvnode-operator.metadata" (dict "root" . "name" (printf "%s-snapshot" $name) "namespace" $namespace "annotations" $hook) | nindent 2 }}
spec:
  backoffLimit: 6
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
      - name: snapshot
        image: {{ include "kvnode-operator.image" (dict "image" .Values.image "root" .) }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - backup
        - --endpoints=https://{{ $name }}-client.{{ $namespace }}.svc:2379
        - --ca-file=/tls/ca.crt
        - --cert-file=/tls/tls.crt
        - --key-file=/tls/tls.key
        - --scratch-dir=/scratch
        - --local-root=/scratch
        - '--store={"local":{"claimName":"none"}}'
        - --object=test.db
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        securityContext:
          {{- toYaml .Values.containerSecurityContext | nindent 10 }}
        volumeMounts:
        - { name: tls, mountPath: /tls, readOnly: true }
        - { name: scratch, mountPath: /scratch }
      volumes:
      - name: tls
        secret:
          secretName: {{ $name }}-client-tls
      - name: scratch
        emptyDir: {}
