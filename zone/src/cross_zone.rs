//! Cross-zone traffic: exported services, reverse tunnels and VIP CIDRs.

pub(crate) mod ingress;
pub(crate) mod tunnel;
pub(crate) mod vip_cidr;
