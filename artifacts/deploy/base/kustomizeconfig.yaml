# Makes `images:` in any kustomization that includes this one apply to the preflight image.
images:
- kind: Deployment
  path: spec/template/metadata/annotations/preflight-image
