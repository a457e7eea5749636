//! Reads all segments again, and checks every frame against its checksum, and the records against their digest.
//!
//! May run while the log is written: what is appended meanwhile is left to the next pass, and removed segments are skipped.

use super::{fault::LogFault, segment::Reader, store::LogStore};
use crate::faults::StoreFault;

/// Bytes between two steps.
const STEP_BYTES: u64 = 256 << 10;

impl LogStore {
    /// Checks everything that is in the log now. Calls `step` with the number of bytes read since the last call; an error of it
    /// ends the pass.
    ///
    /// # Errors
    /// The first thing that is wrong, a failing disk, or the error of `step`.
    pub fn scrub(&self, step: &mut dyn FnMut(u64) -> Result<(), StoreFault>) -> Result<(), StoreFault> {
        let journal = self.journal();
        let fault = |fault: LogFault| self.fault(&fault);
        let (segments, records) = {
            let state = journal.state();
            (state.segments.clone(), state.contents.records.clone())
        };
        records.check().map_err(fault)?;
        'segments: for (segment, length) in segments {
            let is_gone = || !journal.state().segments.contains_key(&segment);
            let mut reader = match Reader::open(&journal.folder, segment) {
                Ok(reader) => reader,
                Err(_) if is_gone() => continue,
                Err(error) => return Err(fault(error)),
            };
            reader.bypass_cache();
            while reader.place().offset < length {
                let start = reader.place().offset;
                while reader.place().offset < length.min(start + STEP_BYTES) {
                    match reader.expect() {
                        Ok(_) => {}
                        // It is being cut shorter.
                        Err(_) if is_gone() => continue 'segments,
                        Err(error) => return Err(fault(error)),
                    }
                }
                step(reader.place().offset - start)?;
            }
        }
        Ok(())
    }
}
