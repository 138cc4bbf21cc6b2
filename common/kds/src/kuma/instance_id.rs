//! Process of a zone that calls: tells a reconnect from a second zone of the same name.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use tonic::metadata::{AsciiMetadataValue, MetadataMap};

use crate::kuma::{BadHeader, header};

/// A process of a Torii zone. In a header: `<instance> <folder> <address>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneInstanceId {
    /// Changes at each start.
    pub instance: String,
    /// Stays the same as long as the zone keeps its data folder.
    pub folder: String,
    /// Address of the zone's own ports.
    pub address: IpAddr,
}

/// A text that is not of three words, the last one an IP address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a zone's process")]
pub struct InvalidInstanceId;

impl ZoneInstanceId {
    /// Adds it to a call.
    ///
    /// # Errors
    /// When a value is not visible ASCII.
    pub fn add_to(&self, metadata: &mut MetadataMap) -> Result<(), BadHeader> {
        let value = AsciiMetadataValue::try_from(self.to_string());
        let value = value.map_err(|_| BadHeader(header::PROCESS))?;
        metadata.insert(header::PROCESS, value);
        Ok(())
    }
}

impl fmt::Display for ZoneInstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.instance, self.folder, self.address)
    }
}

impl FromStr for ZoneInstanceId {
    type Err = InvalidInstanceId;

    fn from_str(text: &str) -> Result<Self, InvalidInstanceId> {
        let words: Vec<&str> = text.split(' ').collect();
        let [instance, folder, address] = words[..] else {
            return Err(InvalidInstanceId);
        };
        if instance.is_empty() || folder.is_empty() {
            return Err(InvalidInstanceId);
        }
        Ok(Self {
            instance: instance.to_owned(),
            folder: folder.to_owned(),
            address: address.parse().map_err(|_| InvalidInstanceId)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_survives_its_header_and_other_texts_are_none() {
        let process = ZoneInstanceId {
            instance: "host-1a2b".to_owned(),
            folder: "f00d".to_owned(),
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
