//! Encodes messages as Protocol Buffers into memory that is allocated once, and decodes them.
//!
//! Tonic's own codec grows the buffer while it writes a message, and copies the contents each time. A block for
//! a follower, or a transaction of a thousand writes, is long enough for that to matter.

use std::marker::PhantomData;

use bytes::Buf as _;
use prost::Message;
use tonic::{
    Status,
    codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
};

/// Each call has two buffers, which grow to the length of a message in one step. Tonic begins each with 8 KiB, which most calls never
/// fill. A stream's messages are still sent together up to tonic's 32 KiB.
fn buffers() -> BufferSettings {
    BufferSettings::new(512, 32 << 10)
}

/// Sends messages `T` and receives messages `U`.
#[derive(Debug, Clone)]
pub struct SizedCodec<T, U>(PhantomData<(T, U)>);

/// Allocates exactly as much memory as a message takes.
#[derive(Debug, Clone)]
pub struct SizedEncoder<T>(PhantomData<T>);

/// Takes a message out of the call's buffer in one piece. Stepping through that buffer costs several calls for each field, and each
/// hash of a proof is a field.
#[derive(Debug, Clone)]
pub struct WholeDecoder<U>(PhantomData<U>);

impl<T, U> Default for SizedCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for SizedCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = SizedEncoder<T>;
    type Decoder = WholeDecoder<U>;

    fn encoder(&mut self) -> SizedEncoder<T> {
        SizedEncoder(PhantomData)
    }

    fn decoder(&mut self) -> WholeDecoder<U> {
        WholeDecoder(PhantomData)
    }
}

impl<T: Message> Encoder for SizedEncoder<T> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, item: T, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.reserve(item.encoded_len());
        item.encode_raw(buffer);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}

impl<U: Message + Default> Decoder for WholeDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        let message = buffer.copy_to_bytes(buffer.remaining());
        // The code that gRPC has for a message that does not parse.
        U::decode(message).map(Some).map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}
