//! Implements `Wire` with HTTP/2 over mutual TLS. HTTP/2 provides keep-alive pings and request cancellation, and lets small
//! requests overtake large requests.

mod dialer;
mod listener;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::tls::{Fingerprint, TlsError, TlsIdentity};
use crate::wire::{Handler, ServeFuture, Wire, WireError, WireRequest, WireResponse};
use dialer::Dialer;

const WINDOW_BYTES: u32 = 4 << 20;
/// The timeout for the TLS handshake. It allows for a slow link between two processes that both wait for the processor.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The production `Wire`, which connects replicas with HTTP/2 over mutual TLS.
pub struct TlsWire {
    listen: SocketAddr,
    fingerprint: Fingerprint,
    acceptor: TlsAcceptor,
    dialer: Dialer,
}

impl TlsWire {
    /// Creates a wire that will listen at `listen` and present the certificate in `tls`.
    ///
    /// # Errors
    /// [`TlsError`] if the certificate and the key do not match.
    pub fn new(listen: SocketAddr, tls: TlsIdentity) -> Result<Self, TlsError> {
        let acceptor = TlsAcceptor::from(Arc::new(tls.server()?));
        Ok(Self { listen, fingerprint: tls.fingerprint(), acceptor, dialer: Dialer::new(tls) })
    }
}

impl Wire for TlsWire {
    fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        Box::pin(async { Ok(self.dialer.carry(outgoing).await?.body) })
    }

    fn carry_with_address(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<WireResponse, WireError>> {
        Box::pin(self.dialer.carry(outgoing))
    }

    fn look_up<'a>(&'a self, address: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(dialer::look_up(address))
    }

    fn listen(&self, handler: Arc<dyn Handler>, stop: CancellationToken) -> BoxFuture<'_, io::Result<ServeFuture>> {
        Box::pin(async move {
            let listener = TcpListener::bind(self.listen).await?;
            let serving: ServeFuture = Box::pin(listener::serve(listener, self.acceptor.clone(), handler, stop));
            Ok(serving)
        })
    }
}
