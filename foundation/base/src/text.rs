//! Reads a stream of text as people save it. [`quorate_core::text`] does the same for a file that fits into memory.

use std::io::Read;

use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

/// The result of [`decode`].
pub type Decoded<R> = DecodeReaderBytes<R, Vec<u8>>;

/// Removes a byte order mark, and converts what it marks as UTF-16 to UTF-8. Other bytes pass unchanged, so the caller validates
/// each record as UTF-8, and can name the one that is invalid.
pub fn decode<R: Read>(input: R) -> Decoded<R> {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input)
}
