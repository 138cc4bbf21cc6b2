//! Identifies a zone process, to distinguish a reconnect from a second zone with the same name.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use tonic::metadata::{AsciiMetadataValue, MetadataMap};

use crate::kuma::{InvalidKdsHeader, header};

/// Identifies one process of a Torii zone. The header format is
/// `<instance> <data_dir_id> <address>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneInstanceId {
    /// Changes on every start.
    pub instance: String,
    /// Stays the same as long as the zone keeps its data directory.
    pub data_dir_id: String,
    /// The address that the zone listens on.
    pub address: IpAddr,
}

/// The input is not three space-separated fields that end with an IP address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid zone instance ID")]
pub struct InvalidInstanceId;

impl ZoneInstanceId {
    /// Adds the ID to a request's metadata.
    ///
    /// # Errors
    /// Fails if a value is not visible ASCII.
    pub fn add_to(&self, metadata: &mut MetadataMap) -> Result<(), InvalidKdsHeader> {
        let value = AsciiMetadataValue::try_from(self.to_string())
            .map_err(|_| InvalidKdsHeader(header::PROCESS))?;
        metadata.insert(header::PROCESS, value);
        Ok(())
    }
}

impl fmt::Display for ZoneInstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.instance, self.data_dir_id, self.address)
    }
}

impl FromStr for ZoneInstanceId {
    type Err = InvalidInstanceId;

    fn from_str(text: &str) -> Result<Self, InvalidInstanceId> {
        let fields: Vec<&str> = text.split(' ').collect();
        let [instance, data_dir_id, address] = fields[..] else {
            return Err(InvalidInstanceId);
        };
        if instance.is_empty() || data_dir_id.is_empty() {
            return Err(InvalidInstanceId);
        }
        Ok(Self {
            instance: instance.to_owned(),
            data_dir_id: data_dir_id.to_owned(),
            address: address.parse().map_err(|_| InvalidInstanceId)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_id_round_trips_and_rejects_invalid_input() {
        let process = ZoneInstanceId {
            instance: "host-1a2b".to_owned(),
            data_dir_id: "f00d".to_owned(),
            address: "::1".parse().unwrap(),
        };
        let mut metadata = MetadataMap::new();
        process.add_to(&mut metadata).unwrap();
        let text = metadata.get(header::PROCESS).unwrap().to_str().unwrap();
        assert_eq!(text.parse(), Ok(process));
        for text in ["", "a b", "a b c", "a b 127.0.0.1 d", "  127.0.0.1"] {
            assert_eq!(
                text.parse::<ZoneInstanceId>(),
                Err(InvalidInstanceId),
                "{text:?}"
            );
        }
    }
}
