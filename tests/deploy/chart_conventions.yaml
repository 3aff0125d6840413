# Values for test_chart_conventions.py. A real API server checks what they give in test_chart.py.
global: {imagePullSecrets: [shared]}
imagePullSecrets: [{name: own}]
imagePullPolicy: Always
commonLabels: {team: search}
commonAnnotations: {owner: search}
podLabels: {tier: meta, app.kubernetes.io/name: quorate, app.kubernetes.io/component: member}
podAnnotations: {sidecar.istio.io/inject: "false"}
service: {annotations: {scraped: "true"}}
serviceAccount: {create: true, annotations: {role: backups}}
podSecurityContext: {fsGroup: 1000680000}
securityContext: {readOnlyRootFilesystem: false}
priorityClassName: high
jobResources: {requests: {cpu: 100m}}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: rack, labelSelector: {matchLabels: {app: noisy}}}
topologySpreadConstraints: [{topologyKey: zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]
extraEnv: [{name: SSL_CERT_FILE, value: /trust/ca.pem}]
extraVolumes: [{name: trust, configMap: {name: trust}}]
extraVolumeMounts: [{name: trust, mountPath: /trust}]
networkPolicy: {extraIngress: [{ports: [{port: client}]}]}
