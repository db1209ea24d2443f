//! The codec for gRPC calls: protobuf, with small buffers.
//!
//! The default codec keeps 8 KiB for each direction of every call, and never shrinks a buffer that
//! has grown. A gateway has dozens of calls that send little and stay open for months.

use std::marker::PhantomData;

use prost::Message;
use tonic::{
    Status,
    codec::{BufferSettings, Codec, EncodeBuf, Encoder},
};
use tonic_prost::ProstDecoder;

/// Initial size of the buffer for each direction of a call. It grows for larger messages.
const BUFFER_BYTES: usize = 1 << 10;
/// Size at which buffered messages are sent. Below it, messages that are ready together are
/// combined.
const TOGETHER_BYTES: usize = 4 << 10;

/// The codec of calls that send messages of type `T` and receive messages of type `U`.
#[derive(Debug)]
pub(crate) struct SmallBufferCodec<T, U>(PhantomData<(T, U)>);

/// The encoder, which reserves the exact space for each message.
#[derive(Debug)]
pub(crate) struct SmallBufferEncoder<T>(PhantomData<T>);

impl<T, U> Default for SmallBufferCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for SmallBufferCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = SmallBufferEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        SmallBufferEncoder(PhantomData)
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstDecoder::new(settings())
    }
}

impl<T: Message> Encoder for SmallBufferEncoder<T> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, message: T, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.reserve(message.encoded_len());
        message.encode(buffer).map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        settings()
    }
}

fn settings() -> BufferSettings {
    BufferSettings::new(BUFFER_BYTES, TOGETHER_BYTES)
}
