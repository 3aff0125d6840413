# Makes the stopped member SURVIVOR a group of one, after the quorum is lost for good. As it stands,
# it only shows what may be lost. docs/kubernetes-without-helm.md has the steps.
apiVersion: batch/v1
kind: Job
metadata:
  name: quorate-recover
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 7420
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: recover
          image: quorate:local
          args:
            - member
            - recover
            - --data-dir=/var/lib/quorate/data
            # To carry out the plan that this prints, once: --confirm=CODE, with the code at its end.
            - --dry-run
          env:
            - {name: QUORATE_CA_FILE, value: /tls/ca.pem}
            - {name: QUORATE_CERT_FILE, value: /tls/member.pem}
            - {name: QUORATE_KEY_FILE, value: /tls/member.key}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-quorate-SURVIVOR}
        - name: tls
          secret: {secretName: quorate-tls, defaultMode: 0440}
