//! Frames: a length (4 bytes, big endian), followed by that many bytes, which are one MessagePack value.
//!
//! A reader allocates no more memory than it receives. A frame must be complete within a fixed time after its
//! beginning, however slowly its bytes arrive.

use std::io;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use crate::types::codec::{self, DecodeError};

/// Size of a frame's length prefix, in bytes.
pub(crate) const LENGTH_BYTES: usize = 4;

/// Initial size of the buffer for a frame.
const READ_BUFFER_INITIAL_BYTES: usize = 1 << 13;

/// Maximum number of bytes in one read: many small frames, or the beginning of a large one.
pub(crate) const READ_BYTES: usize = 1 << 13;

/// Limits for the frames of the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameLimits {
    /// Maximum length of a frame in bytes, without the length prefix.
    pub bytes_max: usize,
    /// Time limit until the length of the next frame has arrived.
    pub idle: Duration,
    /// Time limit for the rest of the frame.
    pub finish: Duration,
}

/// Reason why there is no next frame. The connection cannot be used any more.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The other side closed the connection between two frames.
    #[error("the connection was closed")]
    Closed,
    /// The connection broke, or ended within a frame.
    #[error("the connection broke: {0}")]
    Io(#[from] io::Error),
    /// No frame began in time.
    #[error("nothing was received for {0:?}")]
    Idle(Duration),
    /// A frame began, and its rest did not arrive in time.
    #[error("a frame was started, but not finished or continued within {0:?}")]
    Slow(Duration),
    /// The announced length of a frame is above the limit.
    #[error("a frame of {bytes} bytes exceeds the limit of {max}")]
    TooLong {
        /// The announced length.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// The frame does not contain the expected value.
    #[error("a frame cannot be decoded: {0}")]
    Malformed(#[from] DecodeError),
}

/// Reads the bytes of the next frame.
///
/// # Errors
/// All of [`FrameError`] except [`FrameError::Malformed`].
pub async fn read_frame(from: &mut (impl AsyncRead + Unpin), limits: &FrameLimits) -> Result<Vec<u8>, FrameError> {
    let bytes = read_length(from, limits).await?;
    // The buffer grows with the received bytes: an announced length alone allocates little.
    let mut frame = Vec::with_capacity(bytes.min(READ_BUFFER_INITIAL_BYTES));
    let mut rest = from.take(bytes as u64);
    let finish = limits.finish;
    timeout(finish, rest.read_to_end(&mut frame)).await.map_err(|_| FrameError::Slow(finish))??;
    if frame.len() < bytes {
        return Err(FrameError::Io(io::ErrorKind::UnexpectedEof.into()));
    }
    Ok(frame)
}

/// Reads the bytes of the next frame from a trusted sender, however slow the connection is.
///
/// The time limit [`FrameLimits::finish`] applies to each chunk of the frame, and not to all of it. `on_chunk` is called
/// for each chunk except the last.
///
/// # Errors
/// As [`read_frame`].
pub(crate) async fn read_frame_in_chunks(
    from: &mut (impl AsyncRead + Unpin),
    limits: &FrameLimits,
    mut on_chunk: impl FnMut(),
) -> Result<Vec<u8>, FrameError> {
    let bytes = read_length(from, limits).await?;
    let mut frame = Vec::with_capacity(bytes.min(READ_BUFFER_INITIAL_BYTES));
    let mut rest = from.take(bytes as u64);
    while frame.len() < bytes {
        // The buffer grows with the bytes that arrive, so an announced length alone takes little memory.
        frame.reserve((bytes - frame.len()).min(frame.len().max(READ_BUFFER_INITIAL_BYTES)));
        let read = timeout(limits.finish, rest.read_buf(&mut frame)).await;
        if read.map_err(|_| FrameError::Slow(limits.finish))?? == 0 {
            return Err(FrameError::Io(io::ErrorKind::UnexpectedEof.into()));
        }
        if frame.len() < bytes {
            on_chunk();
        }
    }
    Ok(frame)
}

async fn read_length(from: &mut (impl AsyncRead + Unpin), limits: &FrameLimits) -> Result<usize, FrameError> {
    let FrameLimits { bytes_max, idle, .. } = *limits;
    let mut length = [0; LENGTH_BYTES];
    let read = async {
        if from.read(&mut length[..1]).await? == 0 {
            return Err(FrameError::Closed);
        }
        from.read_exact(&mut length[1..]).await?;
        Ok(())
    };
    timeout(idle, read).await.map_err(|_| FrameError::Idle(idle))??;
    let bytes = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
    if bytes > bytes_max {
        return Err(FrameError::TooLong { bytes, max: bytes_max });
    }
    Ok(bytes)
}

/// Reads and decodes the next frame.
///
/// # Errors
/// [`FrameError`].
pub async fn read_value<T: DeserializeOwned>(
    from: &mut (impl AsyncRead + Unpin),
    limits: &FrameLimits,
) -> Result<T, FrameError> {
    Ok(codec::decode(&read_frame(from, limits).await?)?)
}

/// Initial size of the buffer for an encoded frame, which is enough for most.
const WRITE_BUFFER_INITIAL_BYTES: usize = 128;

/// Returns the whole frame with `value`.
pub fn frame_of<T: Serialize>(value: &T) -> Vec<u8> {
    frame_with(|bytes| codec::encode_into(bytes, value))
}

/// Returns the whole frame with the value that `encode` appends.
pub(super) fn frame_with(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(WRITE_BUFFER_INITIAL_BYTES);
    bytes.resize(LENGTH_BYTES, 0);
    encode(&mut bytes);
    let length = u32::try_from(bytes.len() - LENGTH_BYTES).expect("values are bounded far below 4 GiB");
    bytes[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    bytes
}

/// Encodes `value` and writes it as one frame.
///
/// # Errors
/// The error of the connection.
pub async fn write_frame<T: Serialize>(to: &mut (impl AsyncWrite + Unpin), value: &T) -> io::Result<()> {
    to.write_all(&frame_of(value)).await?;
    to.flush().await
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const LIMITS: FrameLimits =
        FrameLimits { bytes_max: 64, idle: Duration::from_secs(60), finish: Duration::from_secs(5) };

    #[tokio::test]
    async fn frames_follow_each_other_until_the_connection_is_closed() {
        let mut bytes = frame_of(&"one");
        bytes.extend(frame_of(&"two"));
        let mut from = &bytes[..];
        assert_eq!(read_value::<String>(&mut from, &LIMITS).await.unwrap(), "one");
        assert_eq!(read_value::<String>(&mut from, &LIMITS).await.unwrap(), "two");
        assert_matches!(read_frame(&mut from, &LIMITS).await, Err(FrameError::Closed));
    }

    #[tokio::test]
    async fn a_frame_that_is_too_long_is_refused_by_its_length_alone() {
        let mut from = &[0xff, 0xff, 0xff, 0xff][..];
        let error = read_frame(&mut from, &LIMITS).await.unwrap_err();
        assert_matches!(error, FrameError::TooLong { bytes: 0xffff_ffff, max: 64 }, "{error}");
    }

    #[tokio::test]
    async fn a_frame_that_ends_early_is_a_broken_connection() {
        let bytes = frame_of(&"something");
        for cut in 1..bytes.len() {
            let error = read_frame(&mut &bytes[..cut], &LIMITS).await.unwrap_err();
            assert_matches!(error, FrameError::Io(_), "{cut}: {error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_frame_may_arrive_slowly_in_parts_but_a_pause_times_out() {
        let limits = FrameLimits { bytes_max: 1 << 20, ..LIMITS };
        let value = vec![7u32; 40_000];
        let (mut from, mut to) = tokio::io::duplex(1_000);
        let frame = frame_of(&value);
        let sender = tokio::spawn(async move {
            for bytes in frame.chunks(1_000).chain([&frame[..500]]) {
                from.write_all(bytes).await.unwrap();
                tokio::time::sleep(Duration::from_secs(4)).await;
            }
            from
        });
        let mut chunks = 0;
        let read = read_frame_in_chunks(&mut to, &limits, || chunks += 1).await.unwrap();
        assert_eq!(codec::decode::<Vec<u32>>(&read).unwrap(), value);
        assert!(chunks >= 40, "{chunks}");
        let silent = read_frame_in_chunks(&mut to, &limits, || ()).await.unwrap_err();
        assert_matches!(silent, FrameError::Slow(_), "{silent}");
        drop(sender.await);
    }

    #[tokio::test(start_paused = true)]
    async fn neither_silence_nor_one_byte_a_second_holds_a_connection_for_long() {
        let (mut client, mut server) = tokio::io::duplex(64);
        let silent = read_frame(&mut server, &LIMITS).await.unwrap_err();
        assert_matches!(silent, FrameError::Idle(_), "{silent}");
        let drip = tokio::spawn(async move {
            for byte in frame_of(&"0123456789") {
                client.write_all(&[byte]).await.unwrap();
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            client
        });
        let slow = read_frame(&mut server, &LIMITS).await.unwrap_err();
        assert_matches!(slow, FrameError::Slow(_), "{slow}");
        drop(server);
        drip.abort();
    }
}
