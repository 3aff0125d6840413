# Bootstraps the group. Apply it once, and keep it out of what is applied automatically: after the
# loss of all volumes it would bootstrap an empty group where restore.yaml is needed.
apiVersion: batch/v1
kind: Job
metadata:
  name: quorate-bootstrap
spec:
  # It fails if the members take longer to start than it waits for them.
  backoffLimit: 20
  template:
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 7420
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: bootstrap
          image: quorate:local
          args:
            - member
            - bootstrap
            - 1=quorate-1.$(DOMAIN):7421,quorate-1.$(DOMAIN):7420
            - 2=quorate-2.$(DOMAIN):7421,quorate-2.$(DOMAIN):7420
            - 3=quorate-3.$(DOMAIN):7421,quorate-3.$(DOMAIN):7420
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: DOMAIN
              value: quorate.$(NAMESPACE).svc
            - {name: QUORATE_WAIT_FOR_MEMBERS, value: 4m}
            # There are no users before there is a group.
            - {name: QUORATE_CA_FILE, value: /tls/ca.pem}
            - {name: QUORATE_CERT_FILE, value: /tls/member.pem}
            - {name: QUORATE_KEY_FILE, value: /tls/member.key}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: quorate-tls, defaultMode: 0440}
