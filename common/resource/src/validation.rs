//! [`FieldChecker`], with which every kind validates its spec, and the checks that several kinds
//! share (resources §3.2). Messages that clients match on are identical to Kuma's.

mod checker;
mod host;
mod limits;
mod scalar;
mod tags;

pub(crate) use checker::{FieldChecker, check_at, check_root, check_spec};
pub(crate) use host::{
    address_error, advertised_address_error, hostname_error, is_host, is_host_port, is_ip,
    is_lower_dns_name, is_url_path, overlaps_admin_address, split_host_port, url_with_port_error,
};
pub(crate) use limits::{
    MAX_ENDPOINT_DRAWS, MAX_HEADER_NAME_BYTES, is_header_name, is_lower_header_name, port_in_range,
};
pub(crate) use scalar::{
    is_registered_status, is_simple_duration, is_zero, is_zero_or_out_of_range,
    parse_simple_duration,
};
pub(crate) use tags::{PROTOCOLS, TagRules, is_tag_name};

/// The reason for a missing value in a protobuf kind.
pub(crate) const CANNOT_BE_EMPTY: &str = "cannot be empty";
pub(crate) const MUST_BE_DEFINED: &str = "must be defined";
pub(crate) const MUST_NOT_BE_EMPTY: &str = "must not be empty";
pub(crate) const MUST_BE_POSITIVE: &str = "must be greater than 0";
pub(crate) const MUST_BE_A_NUMBER: &str = "string must be a valid number";
pub(crate) const MUST_BE_A_HEADER_NAME: &str =
    "must be an HTTP header name: letters, digits and !#$%&'*+-.^_`|~";
