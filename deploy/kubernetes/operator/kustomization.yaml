# The operator for all namespaces, and its resource definitions: docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../chart/crds
  - namespace.yaml
  - operator.yaml
images:
  - name: registry.example/quorate-operator
    newName: registry.example/quorate-operator # put yours here
