type: MeshHTTPRoute
mesh: default
name: blue
spec:
  targetRef: {kind: Dataplane, labels: {app: web}}
  to:
    - targetRef: {kind: MeshService, name: blue}
      rules:
        - matches: [{path: {type: PathPrefix, value: /}}]
          default: {backendRefs: [{kind: MeshService, name: missing}]}
        - matches: [{path: {type: PathPrefix, value: /old}}]
          default:
            filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new/}}}]
    - targetRef: {kind: MeshService, name: green}
      rules:
        - matches: [{path: {type: PathPrefix, value: /}, method: POST}]
          default: {backendRefs: [{kind: MeshService, name: missing}]}
