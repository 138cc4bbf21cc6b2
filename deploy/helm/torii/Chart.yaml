apiVersion: v2
name: torii
description: A multi-zone control plane for Envoy gateways and services
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.30.0-0"
