//! Parsers of the single values of edge policies. Admission and the resolver both call them.

use std::net::IpAddr;

use ipnet::IpNet;
use url::{Host, Url};

use crate::json_kind::{GoDuration, IntOrString};
use crate::validation::FieldChecker;

/// Maximum number of address ranges in one list.
const MAX_RANGES: usize = 1_000;
/// Maximum number of entries in any other list.
pub(super) const MAX_ENTRIES: usize = 64;

/// Headers that belong to the connection, select the route or carry the client's address. A policy
/// cannot set or remove them.
const RESERVED_HEADERS: [&str; 13] = [
    "connection",
    "content-length",
    "host",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "x-forwarded-client-cert",
    "x-forwarded-for",
    "x-forwarded-proto",
    "x-kuma-tags",
];

/// Parses an IP address or a CIDR. An IPv4-mapped range is returned as IPv4.
///
/// # Errors
/// Returns the cause and the fix.
pub fn range(text: &str) -> Result<IpNet, String> {
    let single = |_| text.parse::<IpAddr>().map(IpNet::from);
    let range = text.parse::<IpNet>().or_else(single);
    let range = range.map_err(|_| "must be an IP address or a range such as 192.0.2.0/24")?;
    if range != range.trunc() {
        return Err(format!(
            "has bits after the prefix: write {}, or the address alone",
            range.trunc()
        ));
    }
    let mapped = match range.addr().to_canonical() {
        address if address == range.addr() => None,
        address => IpNet::new(address, range.prefix_len().saturating_sub(96)).ok(),
    };
    Ok(mapped.unwrap_or(range))
}

/// Parses a size such as `512`, `10k` or `10Mi` into bytes.
///
/// # Errors
/// Returns the cause and the fix.
pub fn size(value: &IntOrString) -> Result<u64, String> {
    let text = value.to_string();
    let (number, unit) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit())
            .unwrap_or(text.len()),
    );
    let units = [
        ("", 1),
        ("k", 1_000),
        ("M", 1_000_000),
        ("G", 1_000_000_000),
        ("Ki", 1 << 10),
        ("Mi", 1 << 20),
        ("Gi", 1 << 30),
    ];
    let factor = units.into_iter().find(|(name, _)| *name == unit);
    let bytes = factor.and_then(|(_, factor)| number.parse::<u64>().ok()?.checked_mul(factor));
    bytes.ok_or_else(|| {
        "must be a whole number of bytes, with an optional unit: k, M, G, Ki, Mi or Gi".to_owned()
    })
}

/// Parses the URL of an outside service. It must use HTTPS, unless its host is a loopback address.
///
/// # Errors
/// Returns the cause and the fix.
pub fn secure_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("must be an https:// URL: {error}"))?;
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    if url.scheme() != "https" && !(url.scheme() == "http" && is_loopback) {
        Err("must be an https:// URL".to_owned())
    } else if url.domain().is_some_and(|name| {
        !name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
    }) {
        Err("must have a DNS name or an IP address as its host".to_owned())
    } else if !url.username().is_empty() || url.password().is_some() {
        Err("must not contain a user name or password".to_owned())
    } else if text.len() > 2_048 || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        Err("must have at most 2048 printable ASCII characters, without spaces".to_owned())
    } else {
        Ok(url)
    }
}

/// Parses the URL of a request to a `backendRef`, which may use HTTP and must have a DNS name. The result
/// has no port, because that of the backend counts.
pub fn backend_url(text: &str) -> Option<Url> {
    let (scheme @ ("http" | "https"), rest) = text.split_once("://")? else {
        return None;
    };
    let mut url = secure_url(&format!("https://{rest}")).ok()?;
    url.set_port(None).ok()?;
    url.set_scheme(scheme).ok()?;
    url.domain().is_some().then_some(url)
}

/// Checks that a text has at most `limit` bytes.
///
/// # Errors
/// Returns both lengths.
pub fn check_length(text: &str, limit: usize) -> Result<(), String> {
    let length = text.len();
    (length <= limit)
        .then_some(())
        .ok_or_else(|| format!("has {length} bytes, but the limit is {limit}"))
}

/// Returns whether `text` is a token of HTTP, as header and cookie names are (RFC 9110 §5.6.2).
pub(super) fn is_token(text: &str) -> bool {
    text.len() <= 256 && http::HeaderName::from_bytes(text.as_bytes()).is_ok()
}

impl FieldChecker<'_> {
    pub(super) fn ranges(&mut self, field: &str, ranges: &[String]) {
        let reason = format_args!("must have at most {MAX_RANGES} entries");
        self.reject_if(ranges.len() > MAX_RANGES, field, reason);
        self.each(field, ranges, |text, checker| {
            checker.reject_if_some("", range(text).err())
        });
    }

    /// Checks that a list has from `min` to [`MAX_ENTRIES`] entries, and runs `check` on each.
    pub(crate) fn entries<T>(
        &mut self,
        field: &str,
        items: &[T],
        min: usize,
        check: impl FnMut(&T, &mut FieldChecker<'_>),
    ) {
        let is_invalid = !(min..=MAX_ENTRIES).contains(&items.len());
        self.reject_if(
            is_invalid,
            field,
            format_args!("must have from {min} to {MAX_ENTRIES} entries"),
        );
        self.each(field, items, check);
    }

    pub(super) fn read_header(&mut self, field: &str, name: &str) {
        self.reject_if(!is_token(name), field, "must be a header name");
    }

    /// Checks a header that a policy sets, and that it therefore removes from each request.
    pub(super) fn written_header(&mut self, field: &str, name: &str) {
        self.read_header(field, name);
        let name = name.to_ascii_lowercase().replace('_', "-");
        let is_reserved = RESERVED_HEADERS.contains(&&*name)
            || name.starts_with("x-envoy-")
            || name.starts_with("x-torii-");
        self.reject_if(
            is_reserved,
            field,
            "is reserved for the connection or the gateway: use another header",
        );
    }

    pub(super) fn printable(&mut self, field: &str, text: &str) {
        let is_invalid = text.is_empty() || text.len() > 1_024 || text.contains(char::is_control);
        self.reject_if(
            is_invalid,
            field,
            "must have 1 to 1024 bytes, without control characters",
        );
    }

    pub(super) fn literal_path(&mut self, field: &str, path: Option<&str>) {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "/-._~!$&'()*+,;=:@".contains(c);
        let is_invalid = path.is_some_and(|path| {
            !path.starts_with('/') || path.len() > 1_024 || !path.chars().all(is_allowed)
        });
        self.reject_if(
            is_invalid,
            field,
            "must be a path that starts with /, without a query or escapes",
        );
    }

    /// Checks that a duration is from `min` to `max` milliseconds, which `limits` states.
    pub(super) fn duration_between(
        &mut self,
        field: &str,
        value: Option<GoDuration>,
        (min, max): (i64, i64),
        limits: &str,
    ) {
        let is_invalid =
            value.is_some_and(|value| !(min..=max).contains(&(value.nanos / 1_000_000)));
        self.reject_if(is_invalid, field, format_args!("must be from {limits}"));
    }

    /// Checks that exactly one of several fields is set.
    pub(super) fn exactly_one(&mut self, fields: &[(&str, bool)]) {
        if fields.iter().filter(|(_, is_set)| *is_set).count() != 1 {
            let names: Vec<_> = fields.iter().map(|(name, _)| *name).collect();
            self.reject(
                "",
                format_args!("must have exactly one of {}", names.join(", ")),
            );
        }
    }
}
