//! Builds the URL of a request from the URL of its server.

use url::Url;

/// Appends `route`, which may have a query, to the path of `base`, and keeps the query of `base`.
///
/// [`Url::join`] would drop both. Behind a reverse proxy, the request would then reach another server.
pub fn join(base: &Url, route: &str) -> Url {
    let (path, query) = route.split_once('?').map_or((route, None), |(path, query)| (path, Some(query)));
    let query = query.into_iter().chain(base.query()).collect::<Vec<_>>().join("&");
    let mut url = base.clone();
    url.set_path(&format!("{}/{}", base.path().trim_end_matches('/'), path.trim_start_matches('/')));
    url.set_query(Some(query.as_str()).filter(|query| !query.is_empty()));
    url
}
