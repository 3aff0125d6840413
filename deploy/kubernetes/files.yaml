# Mounts the backups for an hour, for `kubectl cp`. Delete it afterwards: while it holds the claim,
# a job on another node cannot start.
apiVersion: v1
kind: Pod
metadata:
  name: quorate-files
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    fsGroup: 7420
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: files
      image: quorate:local
      command: [sleep, "3600"]
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: backups, mountPath: /backups}
  volumes:
    - name: backups
      persistentVolumeClaim: {claimName: quorate-backups}
