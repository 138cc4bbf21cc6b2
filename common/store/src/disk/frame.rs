//! On-disk record format (checksum, length, index, contents), and the scan that verifies a log's
//! records.
//!
//! An incomplete record at the very end of the log is a torn write. It was never acknowledged as
//! durable, so it is truncated. An incomplete record anywhere else is corruption.

use std::io;
use std::ops::RangeInclusive;

/// Size of the record header: CRC-32 of everything that follows, content length, and index.
pub(crate) const HEADER_BYTES: usize = 4 + 4 + 8;

pub(crate) fn encode_record(index: u64, contents: &[u8]) -> Vec<u8> {
    let mut record = Vec::with_capacity(HEADER_BYTES + contents.len());
    record.extend_from_slice(&[0; 4]);
    // Proposals are limited to a few megabytes before they reach this point.
    record.extend_from_slice(
        &u32::try_from(contents.len())
            .unwrap_or(u32::MAX)
            .to_le_bytes(),
    );
    record.extend_from_slice(&index.to_le_bytes());
    record.extend_from_slice(contents);
    let checksum = crc32fast::hash(&record[4..]);
    record[..4].copy_from_slice(&checksum.to_le_bytes());
    record
}

pub(crate) fn decode_record(index: u64, record: &[u8]) -> io::Result<&[u8]> {
    let fields = record
        .split_first_chunk::<4>()
        .and_then(|(checksum, rest)| {
            let (length, rest) = rest.split_first_chunk::<4>()?;
            let (stored_index, contents) = rest.split_first_chunk::<8>()?;
            Some((
                u32::from_le_bytes(*checksum),
                u32::from_le_bytes(*length),
                u64::from_le_bytes(*stored_index),
                contents,
            ))
        });
    let Some((checksum, length, stored_index, contents)) = fields else {
        return Err(invalid_data(format!(
            "record {index} has a truncated header"
        )));
    };
    if length as usize != contents.len() {
        return Err(invalid_data(format!(
            "record {index} has {} bytes instead of {length}",
            contents.len()
        )));
    }
    if checksum != crc32fast::hash(&record[4..]) {
        return Err(invalid_data(format!(
            "record {index} has an invalid checksum"
        )));
    }
    if stored_index != index {
        return Err(invalid_data(format!(
            "record {index} has index {stored_index} in its header"
        )));
    }
    Ok(contents)
}

/// Verifies a record's checksum incrementally. The first chunk must contain the stored checksum.
#[derive(Debug, Default)]
pub(crate) struct Checksum {
    expected: Option<[u8; 4]>,
    hasher: crc32fast::Hasher,
}

impl Checksum {
    pub(crate) fn update(&mut self, chunk: &[u8]) {
        let rest = match (self.expected, chunk.split_first_chunk::<4>()) {
            (None, Some((expected, rest))) => {
                self.expected = Some(*expected);
                rest
            }
            _ => chunk,
        };
        self.hasher.update(rest);
    }

    pub(crate) fn verify(self) -> bool {
        self.expected == Some(self.hasher.finalize().to_le_bytes())
    }
}

/// Verifies the records of a log in order and tracks the valid range.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    valid: Option<RangeInclusive<u64>>,
    torn: Option<(u64, io::Error)>,
}

impl Scan {
    /// Verifies the next record, in its on-disk encoding.
    ///
    /// # Errors
    /// Returns `InvalidData` if the record does not directly follow the previous valid record.
    pub(crate) fn verify_next(&mut self, index: u64, record: &[u8]) -> io::Result<()> {
        if let Some((_, error)) = self.torn.take() {
            // A later record exists, so the invalid record is not a torn write.
            return Err(error);
        }
        if let Err(error) = decode_record(index, record) {
            self.torn = Some((index, error));
            return Ok(());
        }
        self.valid = Some(match self.valid.take() {
            None => index..=index,
            Some(range) if *range.end() + 1 == index => *range.start()..=index,
            Some(range) => {
                return Err(invalid_data(format!(
                    "record {} is followed by record {index}",
                    range.end()
                )));
            }
        });
        Ok(())
    }

    /// Returns the range of valid records, and the index of a torn final record that must be
    /// truncated.
    pub(crate) fn finish(self) -> (Option<RangeInclusive<u64>>, Option<u64>) {
        if let Some((index, error)) = &self.torn {
            tracing::warn!(index, %error, "truncating torn record at the end of the log");
        }
        (self.valid, self.torn.map(|(index, _)| index))
    }
}

pub(crate) fn invalid_data(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
