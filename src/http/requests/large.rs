//! Responses that can be large. Another thread encodes them, and they are sent in pieces, so that the HTTP thread keeps
//! answering other requests.

use std::convert::Infallible;

use actix_web::body::SizedStream;
use actix_web::http::header::ContentType;
use actix_web::web::Bytes;
use actix_web::{HttpResponse, HttpResponseBuilder};
use futures_util::TryStreamExt as _;
use futures_util::stream::{Stream, unfold};
use serde::Serialize;
use tokio::task::yield_now;

use crate::wire::offload::offload;

/// Maximum size of a piece of a body. The HTTP thread copies and encrypts a piece without a pause.
const PIECE_BYTES: usize = 64 << 10;

/// Returns a response with the JSON of the value that `build` makes out of a number of `items`.
pub(in crate::http) async fn json<T: Serialize + 'static>(
    items: usize,
    build: impl FnOnce() -> T + Send + 'static,
) -> HttpResponse {
    let body = offload(items, move || serde_json::to_vec(&build()).expect("the API's types are valid JSON")).await;

    let mut head = HttpResponse::Ok();
    head.content_type(ContentType::json());
    with_body(head, body.into())
}

/// Completes a response with a body of any size.
pub(in crate::http) fn with_body(mut head: HttpResponseBuilder, body: Bytes) -> HttpResponse {
    if body.len() <= PIECE_BYTES {
        return head.body(body);
    }
    head.body(SizedStream::new(body.len() as u64, pieces::<Infallible>(body)))
}

/// Splits the large chunks of a streamed body.
pub(in crate::http) fn in_pieces<E>(
    chunks: impl Stream<Item = Result<Bytes, E>>,
) -> impl Stream<Item = Result<Bytes, E>> {
    chunks.map_ok(pieces::<E>).try_flatten()
}

/// Returns the pieces of a chunk. Other requests get a turn between two pieces.
fn pieces<E>(chunk: Bytes) -> impl Stream<Item = Result<Bytes, E>> {
    unfold((chunk, true), |(mut rest, is_first): (Bytes, bool)| async move {
        if rest.is_empty() {
            return None;
        }
        if !is_first {
            yield_now().await;
        }

        let piece = rest.split_to(PIECE_BYTES.min(rest.len()));
        Some((Ok(piece), (rest, false)))
    })
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::stream::iter;
    use futures_util::{FutureExt as _, StreamExt as _};

    use super::*;

    #[tokio::test]
    async fn the_thread_is_free_between_the_pieces_of_a_chunk() {
        let chunk: Bytes = (0..=PIECE_BYTES).map(|index| index.to_le_bytes()[0]).collect();
        let mut body = pin!(in_pieces(iter([Ok(chunk.clone()), Err("broken")])));

        assert_eq!(body.next().now_or_never(), Some(Some(Ok(chunk.slice(..PIECE_BYTES)))));
        assert_eq!(body.next().now_or_never(), None);
        assert_eq!(body.next().await, Some(Ok(chunk.slice(PIECE_BYTES..))));
        assert_eq!(body.next().await, Some(Err("broken")));
    }
}
