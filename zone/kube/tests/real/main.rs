//! Runs `torii-kube` against a real API server and real control planes. Each test has its own.
//!
//! `TORII_CLUSTER_PROGRAMS` must name a directory with etcd, kube-apiserver,
//! kube-controller-manager and kubectl, and `torii` must be built next to `torii-kube`.
//! `make test-kubernetes-api` provides both. There is no node, so pods never run.

#![expect(clippy::unwrap_used, reason = "tests and their helpers")]

mod fixture;
mod gateway_api;
mod gateway_crds;
mod ingress;
mod instances;
mod pods;
mod provisioning;
mod readiness;
mod resource_sync;
mod slow_api_server;
mod webhooks;
