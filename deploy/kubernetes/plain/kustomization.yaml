# Three nodes without an operator. Their Secrets come first: docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - nodes.yaml
images:
  - name: registry.example/quorate
    newName: registry.example/quorate # put yours here
