//! The causes of problems. Code that treats problems differently matches on these, never on text.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::ProblemCategory;

/// Declares [`ProblemCode`] from a list of codes for each category.
macro_rules! problem_codes {
    ($($category:ident { $($(#[$attribute:meta])* $code:ident,)* })*) => {
        /// The cause of a problem. In JSON and in a zone's report, it is the name of the variant.
        #[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(from = "String", into = "String")]
        pub enum ProblemCode {
            $($($(#[$attribute])* $code,)*)*
            /// A code from a newer version.
            Other(String),
        }

        impl ProblemCode {
            /// Returns the name of the code.
            pub fn as_str(&self) -> &str {
                match self {
                    $($(Self::$code => stringify!($code),)*)*
                    Self::Other(name) => name,
                }
            }

            /// Returns what problems with this code are about.
            pub fn category(&self) -> ProblemCategory {
                match self {
                    $($(Self::$code => ProblemCategory::$category,)*)*
                    Self::Other(_) => ProblemCategory::Configuration,
                }
            }
        }

        impl From<String> for ProblemCode {
            fn from(name: String) -> Self {
                match name.as_str() {
                    $($(stringify!($code) => Self::$code,)*)*
                    _ => Self::Other(name),
                }
            }
        }
    };
}

problem_codes! {
    Configuration {
        /// A resource is invalid, or is not served as written.
        #[default]
        InvalidConfiguration,
        /// Requests have lost a restriction, and are closed so that no weaker route serves them.
        RequestsClosed,
        /// Envoy rejected configuration that a resource has or uses.
        ConfigurationRejected,
        /// The files of `torii run` differ from the store, or could not be compared with it.
        FilesNotApplied,
        /// A TCP listener has no route. This does not concern the routes of other listeners.
        ListenerWithoutRoutes,
        /// The mTLS settings of a Mesh cannot be applied.
        InvalidMtls,
        /// A zone cannot issue certificates for a Mesh.
        CaUnavailable,
        /// A zone has proxies of a Mesh that it does not have.
        MeshNotFound,
        /// Another MeshGateway selects the same proxies.
        GatewayShadowed,
        /// Two gateways listen on the same address and port.
        PortConflict,
        /// Some or all backends of a gateway cannot fail over as a GlobalTrafficPolicy says.
        FailoverUnavailable,
        /// The constraints or the zones of a Mesh exclude a running proxy.
        ProxyExcluded,
        /// Two processes use the name of one proxy.
        DuplicateProxyName,
        /// The zone rejects a proxy that is not registered, and that serves an earlier configuration.
        ProxyRejected,
        /// Two deployments use the name of one zone.
        DuplicateZoneName,
        /// One control plane does not accept resources from another.
        SyncRejected,
        /// A Secret is not sent to a zone that needs it.
        SecretWithheld,
        /// A token or certificate expires soon.
        CredentialExpiring,
        /// A token or certificate has expired, or is not valid yet.
        CredentialInvalid,
        /// A reconciler cannot finish its work.
        ReconcilerBlocked,
        /// A connected Kuma zone does not do what a resource says.
        DiffersInKumaZone,
        /// A zone that replaces a Kuma zone serves no proxies until it has that zone's resources.
        TakeoverPending,
        /// A zone that replaces a Kuma zone lacks the only certificate that the running proxies trust.
        KumaCertificateMissing,
        /// A proxy of a Kuma zone has yet to acknowledge a configuration of the zone that replaces it.
        ProxyNotMoved,
        /// Some proxies serve the candidate of a rollout in place of a stored resource.
        RolloutInProgress,
    }
    NoEffect {
        /// No running proxy serves a gateway or route.
        NoProxies,
        /// A route selects a gateway, but no listener of that gateway can serve it.
        NoMatchingListener,
        /// A reference of a policy matches nothing.
        TargetNotFound,
        /// An edge policy has no effect on a listener or route that it targets.
        PolicyNotApplied,
        /// The latest version of a Gateway API object is not acknowledged yet.
        NotAcknowledged,
    }
    Endpoints {
        /// A backend does not exist or has no ready endpoint.
        NoEndpoints,
        /// No zone is known to answer the health checks of a hostname with 200.
        NoHealthyZone,
        /// A hostname of a backend does not resolve on a proxy.
        BackendUnresolved,
        /// A proxy has yet to show whether the hostnames of a backend resolve.
        BackendUnverified,
        /// A proxy cannot show whether hostnames resolve, as under `kuma-dp`.
        DnsStatusUnavailable,
    }
    Traffic {
        /// Envoy's connections or requests to endpoints fail.
        EndpointsFailing,
        /// Most requests of a route or gateway fail.
        RequestsFailing,
/// A route or gateway whose requests failed has changed, and none has succeeded since.
RequestsUnverified,
        /// A gateway that had steady traffic gets no requests.
        TrafficStopped,
        /// Envoy's overload manager refuses the requests of a gateway.
        ProxyOverloaded,
        /// Requests lack the key of a RateLimitPolicy, and so share a counter.
        RateLimitKeyMissing,
    }
    Proxy {
        /// Envoy rejected a part of its configuration.
        RejectedByEnvoy,
        /// An expected proxy is not connected.
        ProxyDisconnected,
        /// Envoy does not respond to an update.
        ProxyUnresponsive,
        /// A proxy has yet to acknowledge an update.
        ProxyPending,
        /// A proxy has acknowledged all but its clusters, one of which waits for DNS.
        SlowDnsLookup,
        /// A proxy is in sync, but serves nothing.
        ProxyIdle,
        /// The version of an agent is not supported with that of its zone.
        AgentVersionSkew,
        /// The clock of a proxy differs from that of its zone.
        ProxyClockSkew,
        /// A gateway has proxies that do not count their requests.
        TrafficNotCounted,
        /// The zone did not answer a proxy in time, so a shared rate limit did not count some requests.
        RateLimitUnavailable,
        /// The reports about a proxy are invalid or have stopped, so its state is unknown.
        ReportInvalid,
    }
    ControlPlane {
        /// A setting or an unfinished operation of a control plane needs attention.
        ControlPlaneWarning,
        /// `torii run` cannot use its settings, one of its parts does not run, or its former store had later changes.
        HostFailing,
        /// A global node cannot be reached.
        NodeUnreachable,
        /// A control plane has several nodes, and writes stop if one more host or availability zone fails.
        NotFaultTolerant,
        /// The state of a global node differs from that of the others.
        NodeInconsistent,
        /// No leader responds.
        NoLeader,
        /// Linearizable reads fail.
        ReadsUnavailable,
        /// Too few voters can write to their disks.
        WritesUnavailable,
        /// A store's disk is close to its reserve.
        DiskLow,
        /// A store's disk has only its reserve left, so the store accepts no writes.
        DiskFull,
        /// A write to a store's disk does not finish.
        DiskStalled,
        /// Scheduled backups fail, or `torii-kube` cannot save a control plane's state to its Secret.
        BackupFailed,
        /// The network between global nodes is too slow for their heartbeats.
        SlowNetwork,
        /// The versions of two components are not supported together.
        VersionSkew,
        /// All nodes support a newer cluster version.
        UpgradeNotFinalized,
        /// The clock of a node differs from the other nodes, or that of a zone from the global control plane.
        ClockSkew,
        /// A zone rejects or holds the updates of the global control plane.
        ZoneFenced,
        /// A zone fails to store the updates of the global control plane.
        ZoneNotSyncing,
        /// A zone does not report the state of its proxies.
        ZoneUnavailable,
        /// A zone has yet to store a revision.
        ZonePending,
        /// A resource was not confirmed within the time limit.
        NotConfirmed,
        /// The status could not be read.
        StatusUnavailable,
    }
}

impl From<ProblemCode> for String {
    fn from(code: ProblemCode) -> Self {
        code.as_str().to_owned()
    }
}

impl fmt::Display for ProblemCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
