//! A port on which the development L1 serves HTTP.

use std::net::SocketAddr;

use axum::Router;
use axum::serve::ListenerExt;
use tokio::net::TcpListener;
use url::Url;

use crate::error::DevL1Error;

/// A port that is bound but does not serve yet. Binding comes first, so that a port in use is reported before any slow step.
#[derive(Debug)]
pub(crate) struct Listener {
    listener: TcpListener,
    url: Url,
    /// The name of the service, for error messages.
    purpose: &'static str,
}

impl Listener {
    /// Binds `address`. Port 0 selects any free port.
    pub(crate) async fn bind(address: SocketAddr, purpose: &'static str) -> Result<Self, DevL1Error> {
        let bind_error = |source| DevL1Error::bind(address, purpose, source);
        let listener = TcpListener::bind(address).await.map_err(bind_error)?;
        let port = listener.local_addr().map_err(bind_error)?.port();
        // Parsing cannot fail, because only the port number varies.
        let url = Url::parse(&format!("http://127.0.0.1:{port}")).map_err(|_| DevL1Error::Constant { what: "address" })?;
        Ok(Self { listener, url, purpose })
    }

    pub(crate) fn url(&self) -> &Url {
        &self.url
    }

    /// Serves `router` until the task is aborted. Returns only if the server fails.
    pub(crate) async fn serve(self, router: Router) -> DevL1Error {
        let ended = axum::serve(self.listener.tap_io(|stream| drop(stream.set_nodelay(true))), router).await;
        let source = ended.err().unwrap_or_else(|| std::io::Error::other("it ended"));
        DevL1Error::Spawn { program: self.purpose.to_owned(), source }
    }
}
