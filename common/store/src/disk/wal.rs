//! Preallocated write-ahead log (WAL) file, divided into reusable segments.
//!
//! Overwriting existing blocks needs no file system metadata update, so `fdatasync` costs half as
//! much as when appending. The file therefore grows by whole zero-filled segments before they are
//! used.
//!
//! This module handles numbered frames. It does not interpret them or track which segments are
//! still needed. A frame is a record ([`frame`](super::frame)) aligned to a sector, so a torn write
//! cannot corrupt earlier frames.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use crate::disk::MAX_WRITE_BYTES;
use crate::disk::frame::{Checksum, HEADER_BYTES, decode_record, encode_record, invalid_data};
use crate::disk::fs::{sync_and_drop_cache, sync_directory};

/// Unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;
/// Segment size. Any frame fits in an empty segment.
pub(super) const SEGMENT_BYTES: usize = MAX_WRITE_BYTES;
/// Segments in a new file: one active and one spare.
const INITIAL_SEGMENTS: usize = 2;
/// Buffer size for reading or writing a whole segment. Kept small because the allocator is slow to
/// release memory.
const IO_BUFFER_BYTES: usize = 256 << 10;
const _: () = assert!(
    SEGMENT_BYTES.is_multiple_of(IO_BUFFER_BYTES) && IO_BUFFER_BYTES.is_multiple_of(SECTOR_BYTES)
);

/// Number and file offset of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameLocation {
    pub(super) number: u64,
    start: u64,
}

impl FrameLocation {
    /// Returns the segment that contains the frame.
    pub(super) fn segment(self) -> usize {
        // The segment count is small.
        usize::try_from(self.start / SEGMENT_BYTES as u64).unwrap_or(usize::MAX)
    }
}

#[cfg(test)]
impl FrameLocation {
    /// Creates a location without a real offset, for tests.
    pub(super) fn with_number(number: u64) -> Self {
        Self { number, start: 0 }
    }
}

/// The WAL file, open for writing.
#[derive(Debug)]
pub(super) struct Wal {
    file: Arc<File>,
    /// Active segment, if any.
    segment: Option<usize>,
    /// Offset of the next frame in the active segment.
    offset: usize,
    /// Number of the next frame.
    next_frame: u64,
}

impl Wal {
    /// Opens or creates the WAL.
    ///
    /// `flushed` is the number of the last frame whose contents are durable elsewhere. All later
    /// frames are returned in order, and the next write follows the last of them. If there are
    /// none, call [`Wal::begin_segment`] before writing.
    ///
    /// # Errors
    /// Returns `InvalidData` if any frame but the last is corrupt or missing. An incomplete last
    /// frame is a torn write that was never acknowledged as durable.
    pub(super) fn open(
        path: &Path,
        flushed: Option<u64>,
    ) -> io::Result<(Self, Vec<FrameLocation>)> {
        if !path.try_exists()? {
            if flushed.is_some() {
                return Err(invalid_data("the WAL file is missing".to_owned()));
            }
            create(path)?;
        }
        let file = reopen(path)?;
        sync_and_drop_cache(&file)?;
        let flushed = flushed.unwrap_or(0);
        let frames = frames_after(&file, flushed)?;
        let mut wal = Self {
            file: Arc::new(file),
            segment: None,
            offset: 0,
            next_frame: flushed + frames.len() as u64 + 1,
        };
        if let Some(last) = frames.last() {
            let length = read_frame(&wal.file, *last)?.len();
            wal.segment = Some(last.segment());
            wal.offset = next_offset(last.start as usize % SEGMENT_BYTES, length);
        }
        Ok((wal, frames))
    }

    /// Returns the file, so that reads and syncs do not block writers.
    pub(super) fn file(&self) -> Arc<File> {
        Arc::clone(&self.file)
    }

    /// Returns the number of the last frame.
    pub(super) fn last_frame(&self) -> u64 {
        self.next_frame - 1
    }

    /// Returns whether `length` bytes of contents fit in the active segment.
    pub(super) fn fits(&self, length: usize) -> bool {
        self.segment.is_some() && self.offset + HEADER_BYTES + length <= SEGMENT_BYTES
    }

    /// Closes the active segment and returns its index, unless it is empty.
    pub(super) fn end_segment(&mut self) -> Option<usize> {
        self.segment.take_if(|_| self.offset > 0)
    }

    /// Starts writing at the beginning of `segment`. Its previous contents must be durable
    /// elsewhere.
    pub(super) fn begin_segment(&mut self, segment: usize) {
        self.segment = Some(segment);
        self.offset = 0;
    }

    /// Appends a frame, which must fit in the active segment.
    ///
    /// # Errors
    /// After an error, the file must not be used again.
    pub(super) fn write(&mut self, contents: &[u8]) -> io::Result<FrameLocation> {
        let segment = match self.segment {
            Some(segment) if self.fits(contents.len()) => segment,
            _ => {
                let length = contents.len();
                return Err(io::Error::other(format!(
                    "{length} bytes do not fit in the active WAL segment"
                )));
            }
        };
        let frame = encode_record(self.next_frame, contents);
        let location = FrameLocation {
            number: self.next_frame,
            start: (segment * SEGMENT_BYTES + self.offset) as u64,
        };
        self.file.write_all_at(&frame, location.start)?;
        self.offset = next_offset(self.offset, contents.len());
        self.next_frame += 1;
        Ok(location)
    }
}

/// Returns the offset that follows a frame at `offset` with `length` bytes of contents.
fn next_offset(offset: usize, length: usize) -> usize {
    (offset + HEADER_BYTES + length).next_multiple_of(SECTOR_BYTES)
}

/// Opens the file again to get a separate error state. A sync error is reported to only one user of
/// a shared open file.
pub(super) fn reopen(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
}

/// Returns the number of complete segments in the file.
///
/// # Errors
/// Returns `InvalidData` if there are fewer than in a new file.
pub(super) fn segment_count(file: &File) -> io::Result<usize> {
    let length = file.metadata()?.len();
    let segments = usize::try_from(length / SEGMENT_BYTES as u64).map_err(io::Error::other)?;
    if segments < INITIAL_SEGMENTS {
        return Err(invalid_data(format!(
            "the WAL file is truncated to {length} bytes"
        )));
    }
    Ok(segments)
}

/// Appends a segment to a file with `segments` segments. Returns `false` if the disk is full, in
/// which case the file remains usable.
///
/// # Errors
/// After an error, the file must not be used again.
pub(super) fn grow(file: &File, segments: usize) -> io::Result<bool> {
    match zero_segment(file, segments) {
        Ok(()) => file.sync_all().map(|()| true),
        Err(error) if is_full(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

fn zero_segment(file: &File, segment: usize) -> io::Result<()> {
    let buffer = vec![0; IO_BUFFER_BYTES];
    let mut offsets =
        (segment * SEGMENT_BYTES..(segment + 1) * SEGMENT_BYTES).step_by(IO_BUFFER_BYTES);
    offsets.try_for_each(|offset| file.write_all_at(&buffer, offset as u64))
}

/// Returns whether a write failed because the disk is full or the quota is exceeded.
fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Reads the contents of a frame.
///
/// # Errors
/// Returns `InvalidData` if the frame is corrupt or has been overwritten.
pub(super) fn read_frame(file: &File, location: FrameLocation) -> io::Result<Vec<u8>> {
    let mut header = [0; HEADER_BYTES];
    file.read_exact_at(&mut header, location.start)?;
    let length = peek_header(&header).map_or(0, |(_, length)| length.min(SEGMENT_BYTES));
    let mut frame = vec![0; HEADER_BYTES + length];
    file.read_exact_at(&mut frame, location.start)?;
    decode_record(location.number, &frame)?;
    frame.drain(..HEADER_BYTES);
    Ok(frame)
}

/// Lists the frames of a segment, up to and including frame `last`.
///
/// # Errors
/// Returns `InvalidData` if one of them is missing.
pub(super) fn segment_frames(
    file: &File,
    segment: usize,
    last: u64,
) -> io::Result<Vec<FrameLocation>> {
    let mut offset = (segment * SEGMENT_BYTES) as u64;
    let end = ((segment + 1) * SEGMENT_BYTES) as u64;
    let mut frames: Vec<FrameLocation> = Vec::new();
    while frames.last().is_none_or(|frame| frame.number < last) {
        let mut header = [0; HEADER_BYTES];
        if offset < end {
            file.read_exact_at(&mut header, offset)?;
        }
        let expected = frames.last().map(|frame| frame.number + 1);
        let (number, length) = peek_header(&header)
            .filter(|(number, _)| {
                *number > 0 && expected.is_none_or(|expected| expected == *number)
            })
            .ok_or_else(|| invalid_data(format!("WAL frame {last} not found in its segment")))?;
        frames.push(FrameLocation {
            number,
            start: offset,
        });
        offset += next_offset(0, length) as u64;
    }
    Ok(frames)
}

/// Atomically creates a zero-filled WAL file.
fn create(path: &Path) -> io::Result<()> {
    let new = path.with_extension("new");
    let file = File::create(&new)?;
    (0..INITIAL_SEGMENTS).try_for_each(|segment| zero_segment(&file, segment))?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), sync_directory)
}

/// Returns all frames after number `flushed`, in order.
fn frames_after(file: &File, flushed: u64) -> io::Result<Vec<FrameLocation>> {
    // Stale frames in a reused segment have smaller numbers.
    let mut frames = Vec::new();
    let mut buffer = vec![0; IO_BUFFER_BYTES];
    for buffer_start in (0..segment_count(file)? * SEGMENT_BYTES).step_by(IO_BUFFER_BYTES) {
        file.read_exact_at(&mut buffer, buffer_start as u64)?;
        for offset in (0..IO_BUFFER_BYTES).step_by(SECTOR_BYTES) {
            let bytes = &buffer[offset..];
            let Some((number, length)) = peek_header(bytes).filter(|(number, _)| *number > flushed)
            else {
                continue;
            };
            let start = buffer_start + offset;
            let remaining = SEGMENT_BYTES - start % SEGMENT_BYTES;
            let intact = match bytes.get(..HEADER_BYTES + length) {
                Some(frame) => decode_record(number, frame).is_ok(),
                None => {
                    HEADER_BYTES + length <= remaining && is_intact(file, start as u64, length)?
                }
            };
            if intact {
                let start = start as u64;
                frames.push(FrameLocation { number, start });
            }
        }
    }
    frames.sort_unstable_by_key(|frame| frame.number);
    for (frame, expected) in frames.iter().zip(flushed + 1..) {
        if frame.number != expected {
            return Err(invalid_data(format!(
                "WAL frame {expected} is corrupt but is followed by frame {}",
                frame.number
            )));
        }
    }
    Ok(frames)
}

/// Verifies the checksum of a frame that extends beyond the read buffer.
fn is_intact(file: &File, start: u64, length: usize) -> io::Result<bool> {
    let mut checksum = Checksum::default();
    let mut buffer = vec![0; IO_BUFFER_BYTES];
    let mut offset = 0;
    while offset < HEADER_BYTES + length {
        let chunk_len = IO_BUFFER_BYTES.min(HEADER_BYTES + length - offset);
        file.read_exact_at(&mut buffer[..chunk_len], start + offset as u64)?;
        checksum.update(&buffer[..chunk_len]);
        offset += chunk_len;
    }
    Ok(checksum.verify())
}

/// Parses the frame number and length from a candidate header.
fn peek_header(bytes: &[u8]) -> Option<(u64, usize)> {
    let (length, rest) = bytes.get(4..)?.split_first_chunk()?;
    let (number, _) = rest.split_first_chunk()?;
    let length = usize::try_from(u32::from_le_bytes(*length)).ok()?;
    Some((u64::from_le_bytes(*number), length))
}
