//! A file that is written over, part by part: what has to reach the disk at once goes there.
//!
//! To write where a file has been written before needs no news of the file system: one `fdatasync` costs half of what it
//! costs at the end of a growing file. So the file grows by whole parts of zeros, before they are used.
//!
//! Knows numbered frames, not what is in them, nor which parts are needed. A frame is a record ([`frame`](super::frame))
//! that begins at a sector, so that an interrupted write harms no frame before it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use crate::disk::LARGEST;
use crate::disk::frame::{Checksum, HEADER, invalid, open_record, seal_record};
use crate::disk::fs::{settle, sync_directory};

/// Bytes that a disk writes whole or not at all.
const SECTOR: usize = 512;
/// Bytes of a part: any frame fits an empty one.
pub(super) const PART: usize = LARGEST;
/// Parts of a new file: one to write, one to go on with.
const FIRST: usize = 2;
/// Bytes that are read or written together where a whole part is: what a process takes once, it keeps for long.
const WINDOW: usize = 256 << 10;
const _: () = assert!(PART.is_multiple_of(WINDOW) && WINDOW.is_multiple_of(SECTOR));

/// A frame, and where it begins in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameLocation {
    pub(super) number: u64,
    start: u64,
}

impl FrameLocation {
    /// The part that the frame is in.
    pub(super) fn part(self) -> usize {
        // A file has few parts.
        usize::try_from(self.start / PART as u64).unwrap_or(usize::MAX)
    }
}

#[cfg(test)]
impl FrameLocation {
    /// For tests that know numbers only.
    pub(super) fn of(number: u64) -> Self {
        Self { number, start: 0 }
    }
}

/// The file, open for writing.
#[derive(Debug)]
pub(super) struct Wal {
    file: Arc<File>,
    /// The part that is written, if any.
    part: Option<usize>,
    /// Offset of the next frame in the part.
    at: usize,
    /// Number of the next frame.
    next: u64,
}

impl Wal {
    /// Opens the file, or makes a new one. `kept` is the number of the last frame whose contents are safe elsewhere; all
    /// later ones come back, in order. The next frame follows the last of them; if there is none, [`Wal::begin`] has to
    /// say which part is written next.
    ///
    /// # Errors
    /// `InvalidData` when a frame is damaged or missing that is not the last one. A last one that is not whole was
    /// interrupted: nobody was told that it is durable.
    pub(super) fn open(path: &Path, kept: Option<u64>) -> io::Result<(Self, Vec<FrameLocation>)> {
        if !path.try_exists()? {
            if kept.is_some() {
                return Err(invalid("the journal is missing".to_owned()));
            }
            create(path)?;
        }
        let file = reopen(path)?;
        settle(&file)?;
        let kept = kept.unwrap_or(0);
        let frames = later(&file, kept)?;
        let mut journal = Self {
            file: Arc::new(file),
            part: None,
            at: 0,
            next: kept + frames.len() as u64 + 1,
        };
        if let Some(last) = frames.last() {
            let length = read(&journal.file, *last)?.len();
            journal.part = Some(last.part());
            journal.at = after(last.start as usize % PART, length);
        }
        Ok((journal, frames))
    }

    /// The file, for reads that keep nobody from writing, and for the sync that follows a write.
    pub(super) fn file(&self) -> Arc<File> {
        Arc::clone(&self.file)
    }

    /// Number of the last frame.
    pub(super) fn last(&self) -> u64 {
        self.next - 1
    }

    /// Whether contents of this length have room in this part.
    pub(super) fn has_room(&self, length: usize) -> bool {
        self.part.is_some() && self.at + HEADER + length <= PART
    }

    /// Ends the part that is written. Which one that was, if it holds anything.
    pub(super) fn end(&mut self) -> Option<usize> {
        self.part.take_if(|_| self.at > 0)
    }

    /// Goes on at the start of a part. What is there must be safe elsewhere.
    pub(super) fn begin(&mut self, part: usize) {
        self.part = Some(part);
        self.at = 0;
    }

    /// Adds a frame, for which there must be room.
    ///
    /// # Errors
    /// The file must not be used any more.
    pub(super) fn write(&mut self, contents: &[u8]) -> io::Result<FrameLocation> {
        let part = self.part.filter(|_| self.has_room(contents.len()));
        let part = part.ok_or_else(|| {
            let length = contents.len();
            io::Error::other(format!("{length} bytes have no room in the journal"))
        })?;
        let frame = seal_record(self.next, contents);
        let place = FrameLocation {
            number: self.next,
            start: (part * PART + self.at) as u64,
        };
        self.file.write_all_at(&frame, place.start)?;
        self.at = after(self.at, contents.len());
        self.next += 1;
        Ok(place)
    }
}

/// Returns the offset for the next frame, after one at this offset with contents of this length.
fn after(at: usize, length: usize) -> usize {
    (at + HEADER + length).next_multiple_of(SECTOR)
}

/// The file once more, with an error state of its own: a sync that fails tells only one of those who share an open file.
pub(super) fn reopen(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
}

/// Counts the whole parts of the file.
///
/// # Errors
/// `InvalidData` when there are fewer than a new one has.
pub(super) fn parts(file: &File) -> io::Result<usize> {
    let length = file.metadata()?.len();
    let parts = usize::try_from(length / PART as u64).map_err(io::Error::other)?;
    if parts < FIRST {
        return Err(invalid(format!("the journal has {length} bytes")));
    }
    Ok(parts)
}

/// Adds a part behind so many others. Whether there was room; if not, the file is as good as before.
///
/// # Errors
/// The file must not be used any more.
pub(super) fn grow(file: &File, parts: usize) -> io::Result<bool> {
    match zeros(file, parts) {
        Ok(()) => file.sync_all().map(|()| true),
        Err(error) if is_full(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Writes a part that nothing is in.
fn zeros(file: &File, part: usize) -> io::Result<()> {
    let window = vec![0; WINDOW];
    let mut places = (part * PART..(part + 1) * PART).step_by(WINDOW);
    places.try_for_each(|at| file.write_all_at(&window, at as u64))
}

/// Whether a write failed because the disk, or what the process may have of it, is used up.
fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// The contents of a frame.
///
/// # Errors
/// `InvalidData` when it is damaged, or another one is there.
pub(super) fn read(file: &File, place: FrameLocation) -> io::Result<Vec<u8>> {
    let mut header = [0; HEADER];
    file.read_exact_at(&mut header, place.start)?;
    let length = peek(&header).map_or(0, |(_, length)| length.min(PART));
    let mut frame = vec![0; HEADER + length];
    file.read_exact_at(&mut frame, place.start)?;
    open_record(place.number, &frame)?;
    frame.drain(..HEADER);
    Ok(frame)
}

/// The frames of a part, from its start to the one with this number.
///
/// # Errors
/// `InvalidData` when one of them is not there.
pub(super) fn frames(file: &File, part: usize, last: u64) -> io::Result<Vec<FrameLocation>> {
    let (mut at, end) = ((part * PART) as u64, ((part + 1) * PART) as u64);
    let mut frames: Vec<FrameLocation> = Vec::new();
    while frames.last().is_none_or(|frame| frame.number < last) {
        let mut header = [0; HEADER];
        if at < end {
            file.read_exact_at(&mut header, at)?;
        }
        let expected = frames.last().map(|frame| frame.number + 1);
        let (number, length) = peek(&header)
            .filter(|(number, _)| {
                *number > 0 && expected.is_none_or(|expected| expected == *number)
            })
            .ok_or_else(|| {
                invalid(format!(
                    "frame {last} of the journal is not where it was written"
                ))
            })?;
        frames.push(FrameLocation { number, start: at });
        at += after(0, length) as u64;
    }
    Ok(frames)
}

/// A file of zeros under its name, or nothing.
fn create(path: &Path) -> io::Result<()> {
    let new = path.with_extension("new");
    let file = File::create(&new)?;
    (0..FIRST).try_for_each(|part| zeros(&file, part))?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), sync_directory)
}

/// All frames after number `kept`, in order.
fn later(file: &File, kept: u64) -> io::Result<Vec<FrameLocation>> {
    // Whatever a part held before it was written over has a smaller number.
    let mut frames = Vec::new();
    let mut window = vec![0; WINDOW];
    for first in (0..parts(file)? * PART).step_by(WINDOW) {
        file.read_exact_at(&mut window, first as u64)?;
        for offset in (0..WINDOW).step_by(SECTOR) {
            let at = &window[offset..];
            let Some((number, length)) = peek(at).filter(|(number, _)| *number > kept) else {
                continue;
            };
            let start = first + offset;
            let room = PART - start % PART;
            let whole = match at.get(..HEADER + length) {
                Some(frame) => open_record(number, frame).is_ok(),
                None => HEADER + length <= room && is_whole(file, start as u64, length)?,
            };
            if whole {
                let start = start as u64;
                frames.push(FrameLocation { number, start });
            }
        }
    }
    frames.sort_unstable_by_key(|frame| frame.number);
    for (frame, expected) in frames.iter().zip(kept + 1..) {
        if frame.number != expected {
            return Err(invalid(format!(
                "frame {expected} of the journal is damaged, and frame {} follows it",
                frame.number
            )));
        }
    }
    Ok(frames)
}

/// Whether a frame of this length, longer than what is read together, is one.
fn is_whole(file: &File, start: u64, length: usize) -> io::Result<bool> {
    let mut checksum = Checksum::default();
    let mut window = vec![0; WINDOW];
    let mut at = 0;
    while at < HEADER + length {
        let next = WINDOW.min(HEADER + length - at);
        file.read_exact_at(&mut window[..next], start + at as u64)?;
        checksum.add(&window[..next]);
        at += next;
    }
    Ok(checksum.fits())
}

/// Number and length that a frame would have that begins here.
fn peek(at: &[u8]) -> Option<(u64, usize)> {
    let (length, rest) = at.get(4..)?.split_first_chunk()?;
    let (number, _) = rest.split_first_chunk()?;
    let length = usize::try_from(u32::from_le_bytes(*length)).ok()?;
    Some((u64::from_le_bytes(*number), length))
}
