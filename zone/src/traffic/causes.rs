//! Puts the cause of a failed or refused request into words, for status and for `torii failures`.

use torii_status_proto::traffic::v1::FailureCause;

/// Returns what has happened, and what to do about it.
pub(super) const fn describe(cause: FailureCause) -> (&'static str, &'static str) {
    use FailureCause as Cause;
    match cause {
        Cause::BackendResponse => (
            "the backend responds with 5xx",
            "Check the application's log",
        ),
        Cause::NoHealthyUpstream => (
            "no healthy upstream",
            "Check that the backend exists, that its name resolves, and that it passes its health checks",
        ),
        Cause::ConnectionFailure => (
            "the connection to the backend fails",
            "Check that the backend is running, and its address",
        ),
        Cause::ConnectionRefused => (
            "the backend refuses the connection",
            "Check that the backend is running, and its address and port",
        ),
        Cause::ConnectTimeout => (
            "the connection or TLS handshake with the backend times out",
            "Check the backend's host, and the firewalls before it",
        ),
        Cause::SocketMissing => (
            "the backend's socket does not exist",
            "Check that the backend is running, and the socket's path",
        ),
        Cause::CertificateName => (
            "the backend's certificate is for another name",
            "Set its name in hostname of the BackendTLSPolicy, or in --to-server-name",
        ),
        Cause::CertificateExpired => (
            "the backend's certificate has expired, or is not valid yet",
            "Renew it, or correct the gateway's clock",
        ),
        Cause::CertificateUntrusted => (
            "the backend's certificate is not from a trusted CA",
            "Add its CA to caCertificateRefs of the BackendTLSPolicy, or to --to-ca",
        ),
        Cause::TlsHandshake => (
            "the TLS handshake with the backend fails",
            "Check that the port serves TLS 1.3, or 1.2 with ECDHE and AES-GCM or ChaCha20, and whether it needs a client certificate",
        ),
        Cause::InvalidResponse => (
            "the backend's response is not valid HTTP",
            "Check whether the backend needs TLS or another version of HTTP",
        ),
        Cause::Reset => (
            "the backend resets the connection",
            "Check the application's log, and whether it needs TLS or another version of HTTP",
        ),
        Cause::IncompleteResponse => (
            "the backend breaks off its response",
            "Check the application's log",
        ),
        Cause::Timeout => (
            "timeout while waiting for the backend",
            "Check the application and the route's timeout",
        ),
        Cause::Unanswered => (
            "the backend does not answer before the client gives up",
            "Check the application, and what it waits for",
        ),
        Cause::Loop => (
            "the backend leads back to the gateway",
            "Route to the application's internal name",
        ),
        Cause::Overflow => (
            "a circuit breaker is open",
            "Check the backend's latency and the connection limits",
        ),
        Cause::Overload => (
            "the gateway is near its memory limit and refuses requests",
            "Raise the limit, or add replicas",
        ),
        Cause::PolicyService => (
            "a service that a policy must ask fails or does not respond",
            "Check the authorization service, and the log of `torii dp run`",
        ),
        Cause::Unspecified => (
            "the gateway itself responds with 5xx",
            "Check that each rule is valid and has a backend with a weight above 0, then the gateway's access log and patches",
        ),
        Cause::Intended => (
            "the gateway responds with 5xx on purpose",
            "Check for maintenance mode, an injected fault or a malformed request",
        ),
        Cause::Unmatched => ("no route matches", "See why with `torii explain`"),
        Cause::Unauthenticated => (
            "the request has no valid credentials",
            "Check the client's key, password or token",
        ),
        Cause::Forbidden => (
            "the client's address or identity is not allowed",
            "See the rules with `torii explain`",
        ),
        Cause::ExternalDenial => (
            "the authorization service denies the request",
            "Check that service's log",
        ),
        Cause::RateLimit => (
            "the client is over a rate limit",
            "Send fewer requests, or raise the limit",
        ),
        Cause::BodyLimit => (
            "the request's body is too large",
            "Send less, or raise the limit",
        ),
        Cause::Ambiguous => (
            "a backend could read the path or method as that of a protected route",
            "Send it in its plain form",
        ),
        Cause::UnknownServerName => (
            "no listener of the port has the server name of the TLS connection",
            "Check the client's address, and the hostnames of the listeners and TLSRoutes",
        ),
        Cause::ClientTimeout => (
            "the client sends its request too slowly",
            "Check the client, and the timeouts of the ClientTrafficPolicy",
        ),
        Cause::Refused => (
            "the request is malformed, or a rule refuses it",
            "Read the response's body, or use `torii explain`",
        ),
    }
}
