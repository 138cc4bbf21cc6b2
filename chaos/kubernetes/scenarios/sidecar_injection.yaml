# A Job that calls a Service and exits. It is not retried, so the sidecar must be ready for the first request.
apiVersion: batch/v1
kind: Job
metadata: { name: mesh-client, namespace: kuma-demo }
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations: { kuma.io/sidecar-drain-time: 1s }
    spec:
      restartPolicy: Never
      containers:
        - name: mesh-client
          image: registry.example.com/test/tools:1
          command: [curl, -sSf, "http://demo-app:5000"]
---
# The kubelet accepts these probes, so they must also work with a sidecar.
apiVersion: v1
kind: Pod
metadata:
  name: probes
  namespace: kuma-demo
  annotations: { kuma.io/sidecar-drain-time: 1s }
spec:
  containers:
    - name: app
      image: registry.example.com/test/tools:1
      command: [torii, demo-app, --address, "[::]:8080"]
      ports: [{ name: http, containerPort: 8080 }]
      startupProbe: { httpGet: { path: "no-slash/ä b", port: http }, periodSeconds: 1, failureThreshold: 300 }
      readinessProbe: { httpGet: { path: "/health?check=disk space", port: 8080 }, periodSeconds: 1 }
