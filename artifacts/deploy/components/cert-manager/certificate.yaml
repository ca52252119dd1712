# An authority that outlives the certificates it issues: what the API server trusts stays
# the same when the serving certificate is renewed, so no review fails in that moment. To
# use an authority of your own, change issuerRef of the last Certificate to an issuer of
# kind CA, and drop the first three objects.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: trainjob-controller-webhook-selfsigned
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: trainjob-controller-webhook-ca
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  isCA: true
  commonName: trainjob-controller-webhook-ca
  secretName: trainjob-controller-webhook-ca
  # Ten years. When it is renewed, the key stays, and what it has signed stays valid.
  duration: 87600h
  renewBefore: 8760h
  usages: [cert sign, crl sign, digital signature]
  issuerRef:
    kind: Issuer
    name: trainjob-controller-webhook-selfsigned
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Never
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: trainjob-controller-webhook
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  ca:
    secretName: trainjob-controller-webhook-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: trainjob-controller-webhook
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-controller
spec:
  secretName: trainjob-controller-webhook-cert
  dnsNames:
  - trainjob-controller-webhook.trainjob-system.svc
  # By which training pods report, where the component progress is there too.
  - trainjob-controller-progress.trainjob-system.svc
  duration: 2160h
  renewBefore: 720h
  issuerRef:
    kind: Issuer
    name: trainjob-controller-webhook
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
