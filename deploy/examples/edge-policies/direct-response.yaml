apiVersion: torii.io/v1alpha1
kind: HTTPRouteFilter
metadata: {name: moved, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: admin}]
  directResponse:
    statusCode: 410
    body: {inline: "The admin pages have moved.\n"}
