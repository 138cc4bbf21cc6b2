//! Service protocols, and how to find the common protocol of several inbounds (gateway-xds §4.5).

/// A value of the `kuma.io/protocol` tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protocol {
    /// HTTP/1.1.
    Http,
    /// HTTP/2 without TLS.
    Http2,
    /// gRPC over HTTP/2.
    Grpc,
    /// Kafka, treated as TCP.
    Kafka,
    /// Plain TCP.
    Tcp,
}

impl Protocol {
    const ALL: [Self; 5] = [Self::Http, Self::Http2, Self::Grpc, Self::Kafka, Self::Tcp];

    /// Parses a protocol name, ignoring case (policies §1.7). Returns `None` if it is unknown.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|protocol| protocol.as_str().eq_ignore_ascii_case(name))
    }

    /// Returns whether the protocol is HTTP-based, so that HTTP features can be applied.
    pub const fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Http2 | Self::Grpc)
    }

    /// Returns the tag value of the protocol.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Http2 => "http2",
            Self::Grpc => "grpc",
            Self::Kafka => "kafka",
            Self::Tcp => "tcp",
        }
    }

    /// Returns the protocols that this one can be treated as, most specific first.
    const fn compatible_protocols(self) -> &'static [Self] {
        match self {
            Self::Grpc => &[Self::Grpc, Self::Http2, Self::Tcp],
            Self::Http2 => &[Self::Http2, Self::Tcp],
            Self::Http => &[Self::Http, Self::Tcp],
            Self::Kafka => &[Self::Kafka, Self::Tcp],
            Self::Tcp => &[Self::Tcp],
        }
    }

    /// Returns the most specific protocol that all have in common. For example, `http` and `http2`
    /// yield `tcp`. Returns `None` if the input is empty or contains an unknown protocol.
    pub fn common(all: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        let mut all = all.into_iter();
        let mut common = all.next()??;
        for other in all {
            let other = other?;
            common = *common
                .compatible_protocols()
                .iter()
                .find(|protocol| other.compatible_protocols().contains(protocol))?;
        }
        Some(common)
    }
}

#[cfg(test)]
mod tests {
    use super::Protocol;

    #[test]
    fn common_protocol_of_http_and_http2_is_tcp() {
        assert_eq!(
            Protocol::common([Some(Protocol::Http), Some(Protocol::Http2)]),
            Some(Protocol::Tcp)
        );
    }

    #[test]
    fn common_protocol_of_grpc_and_http2_is_http2_in_any_order() {
        let both = [Some(Protocol::Grpc), Some(Protocol::Http2)];
        assert_eq!(Protocol::common(both), Some(Protocol::Http2));
        assert_eq!(
            Protocol::common(both.into_iter().rev()),
            Some(Protocol::Http2)
        );
    }

    #[test]
    fn parse_ignores_case() {
        assert_eq!(Protocol::parse("HTTP2"), Some(Protocol::Http2));
        assert_eq!(Protocol::parse("Grpc"), Some(Protocol::Grpc));
        assert_eq!(Protocol::parse(""), None);
    }

    #[test]
    fn common_protocol_is_unknown_if_any_is_unknown() {
        assert_eq!(Protocol::common([Some(Protocol::Http), None]), None);
        assert_eq!(Protocol::common([]), None);
    }
}
