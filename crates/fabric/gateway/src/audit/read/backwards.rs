//! Reads the lines of several files from the last to the first.

use std::{io, os::unix::fs::FileExt as _};

use antiphon_admin::audit::AuditPosition;

use super::parts::Part;

/// The unit in which files are read, in bytes.
const BLOCK: u64 = 256 << 10;

/// The files of a log, read from the end.
pub(super) struct Backwards {
    /// The files, the newest first.
    files: Vec<Part>,
    /// The index of the file that is being read.
    index: usize,
    /// The bytes of that file which were read from the disk but not returned yet.
    block: Vec<u8>,
    /// The position of the block in the file.
    start: u64,
}

impl Backwards {
    /// Begins at the end of the last of these files.
    pub(super) fn new(mut files: Vec<Part>) -> Self {
        files.reverse();
        let start = files.first().map_or(0, |part| part.bytes);
        Self { files, index: 0, block: Vec::new(), start }
    }

    /// Continues `behind` bytes behind a position. Returns false if its file does not exist
    /// anymore.
    pub(super) fn go_to(&mut self, position: AuditPosition, behind: u64) -> bool {
        let is_it = |part: &Part| part.inode == position.file;
        let Some(mut index) = self.files.iter().position(is_it) else { return false };
        if self.files.get(index).is_some_and(|part| part.bytes < position.offset) {
            return false; // Another program has emptied it.
        }
        let (mut offset, mut left) = (position.offset, behind);
        while let Some(part) = self.files.get(index) {
            let room = part.bytes.saturating_sub(offset);
            if left <= room || index == 0 {
                offset += left.min(room);
                break;
            }
            (left, offset, index) = (left - room, 0, index - 1);
        }
        (self.index, self.start) = (index, offset);
        self.block.clear();
        true
    }

    /// Returns true if a position is behind another one.
    pub(super) fn is_newer(&self, position: AuditPosition, other: AuditPosition) -> bool {
        let index = |at: AuditPosition| self.files.iter().position(|part| part.inode == at.file);
        let (file, other_file) = (index(position), index(other));
        file < other_file || (file == other_file && position.offset > other.offset)
    }

    /// Returns the previous line without its end, and the position from which it can be read again.
    pub(super) fn previous_line(&mut self) -> io::Result<Option<(AuditPosition, Vec<u8>)>> {
        while let Some(part) = self.files.get(self.index) {
            let end = self.start + self.block.len() as u64;
            if end == 0 {
                self.index += 1;
                self.start = self.files.get(self.index).map_or(0, |part| part.bytes);
                continue;
            }
            let position = AuditPosition { file: part.inode, offset: end };
            loop {
                // The last byte may be the end of the line itself.
                let before = self.block.split_last().map_or(&[][..], |(_, before)| before);
                let newline = before.iter().rposition(|byte| *byte == b'\n');
                if newline.is_some() || self.start == 0 {
                    let mut line = self.block.split_off(newline.map_or(0, |at| at + 1));
                    line.pop_if(|byte| *byte == b'\n');
                    return Ok(Some((position, line)));
                }
                self.start = part.read_before(self.start, &mut self.block)?;
            }
        }
        Ok(None)
    }
}

impl Part {
    /// Puts the bytes before this offset in front of the block. Returns their offset.
    fn read_before(&self, offset: u64, block: &mut Vec<u8>) -> io::Result<u64> {
        let start = offset.saturating_sub(BLOCK);
        let mut more = vec![0; usize::try_from(offset - start).unwrap_or_default()];
        self.file.read_exact_at(&mut more, start)?;
        more.append(block);
        *block = more;
        Ok(start)
    }
}
