//! Tells a client how its connection ends, where the HTTP library does not.

use actix_http::{ConnectionType, Request};
use actix_service::Service;
use actix_web::HttpResponse;
use actix_web::body::{BodySize, MessageBody};
use actix_web::dev::ServiceResponse;
use actix_web::http::Version;
use futures_util::FutureExt as _;

use crate::http::requests::half_closed::SocketWatch;

/// Passes a request to the routes, and prepares the end of its connection.
pub(super) fn respond<Routes, Body>(
    request: Request,
    routes: &Routes,
) -> impl Future<Output = Result<ServiceResponse<Body>, HttpResponse>> + use<Routes, Body>
where
    Routes: Service<Request, Response = ServiceResponse<Body>, Error = HttpResponse>,
    Body: MessageBody,
{
    let offers_upgrade = request.head().connection_type() == ConnectionType::Upgrade;

    routes.call(request).map(move |mut result| {
        // The library closes the connection after such a request, which Java's client sends by default.
        if offers_upgrade {
            let head = match &mut result {
                Ok(response) => response.response_mut().head_mut(),
                Err(rejection) => rejection.head_mut(),
            };
            head.set_connection_type(ConnectionType::Close);
        }

        // HTTP/1.0 has no chunks, so only a reset can show that a download is incomplete.
        if let Ok(response) = &result
            && response.request().version() == Version::HTTP_10
            && response.response().body().size() == BodySize::Stream
        {
            SocketWatch::of(response.request()).set_reset_on_close(true);
        }
        result
    })
}
