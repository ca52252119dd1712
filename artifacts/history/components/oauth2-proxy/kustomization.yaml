# Signs browser users in with the cluster's OIDC provider, and forwards their ID token to the history server.
# Requires components/tls, a Secret named trainjob-history-oidc, and an Ingress or Gateway that terminates TLS
# in front of port 80 of the Service. See docs/admin/history.md#sign-in-from-a-browser.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: Deployment
    name: trainjob-history
  patch: |
    - op: add
      path: /spec/template/spec/containers/-
      value:
        name: oauth2-proxy
        image: quay.io/oauth2-proxy/oauth2-proxy:v7.15.6
        args:
        - --http-address=:4180
        - --provider=oidc
        - --code-challenge-method=S256
        - --skip-provider-button
        # Authorization is delegated to Kubernetes RBAC.
        - --email-domain=*
        - --pass-authorization-header
        - --pass-basic-auth=false
        # Replace the ID token before it expires.
        - --cookie-refresh=2m
        - --cookie-samesite=lax
        # The connection does not leave the pod, and the certificate is not issued for this address.
        - --upstream=https://127.0.0.1:8443
        - --ssl-upstream-insecure-skip-verify
        envFrom:
        - secretRef:
            name: trainjob-history-oidc
        ports:
        - name: login
          containerPort: 4180
        readinessProbe:
          httpGet:
            path: /ping
            port: login
        resources:
          requests:
            cpu: 10m
            memory: 32Mi
          limits:
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          privileged: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        # Hide the history server's ServiceAccount token from the proxy.
        volumeMounts:
        - name: no-token
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
    - {op: add, path: /spec/template/spec/volumes/-, value: {name: no-token, emptyDir: {}}}
- target:
    kind: Service
    name: trainjob-history
  patch: |
    - {op: add, path: /spec/ports/-, value: {name: login, port: 80, targetPort: login}}
