//! The header with which a till names its site, and the names of accounts that lack their home (Q1, Q2).

use std::ops::Deref;

use actix_web::dev::Payload;
use actix_web::http::header::HeaderName;
use actix_web::{FromRequest, HttpRequest, web};
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, OptionFuture};
use utoipa::IntoParams;

use super::clients::HttpCaller;
use crate::http::requests::answer::Problem;
use crate::http::requests::waiting::Within;
use crate::types::{AccountId, AccountList, NodeId, ShortList, ShortName};

static HEADER: HeaderName = HeaderName::from_static("paxbank-till");

/// The header in the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "[`site_of`] reads it")]
pub(in crate::http) struct TillHeader {
    /// The site of the till that sends the request, unless its token identifies it. That site approves locally, a name
    /// without `@` is one of its accounts, and the response to a single request has `accounts`.
    #[param(rename = "Paxbank-Till", value_type = NodeId, required = false)]
    site: Option<NodeId>,
}

/// Returns the site in the header `Paxbank-Till`.
pub(super) fn site_of(request: &HttpRequest) -> Result<Option<NodeId>, Problem> {
    let Some(site) = request.headers().get(&HEADER) else { return Ok(None) };
    let site = String::from_utf8_lossy(site.as_bytes()).trim().parse();
    site.map(Some).map_err(|error| Problem::usage(format!("Paxbank-Till is the name of a site: {error}")))
}

impl HttpCaller {
    /// Returns the account that the caller means.
    pub(in crate::http) async fn full_name(&self, name: ShortName) -> Result<AccountId, Problem> {
        Ok(self.full_names(ShortList(name.0.into())).await?.first())
    }

    pub(in crate::http) async fn full_name_if_given(
        &self,
        name: Option<ShortName>,
    ) -> Result<Option<AccountId>, Problem> {
        OptionFuture::from(name.map(|name| self.full_name(name))).await.transpose()
    }

    /// Like [`HttpCaller::full_name`], for a list.
    pub(in crate::http) async fn full_names(&self, names: ShortList) -> Result<AccountList, Problem> {
        if !names.0.iter().any(|name| name.is_short()) {
            return Ok(names.0);
        }
        Ok(self.shared_client()?.full_names(&names, Within::default().0).await?)
    }
}

/// The account in the path of a request, as its caller means it.
pub(in crate::http) struct PathAccount(AccountId);

impl Deref for PathAccount {
    type Target = AccountId;

    fn deref(&self) -> &AccountId {
        &self.0
    }
}

impl FromRequest for PathAccount {
    type Error = actix_web::Error;
    type Future = LocalBoxFuture<'static, Result<Self, Self::Error>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let caller = HttpCaller::extract(request);
        let name = web::Path::<ShortName>::extract(request);
        async move {
            let caller = caller.await?;
            Ok(Self(caller.full_name(*name.await?).await?))
        }
        .boxed_local()
    }
}
